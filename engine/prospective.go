package engine

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/unit"
)

// Prospective is a unit that isn't there, or isn't wanted, as placement would
// know it if it were to run with the file src, which needs that version of systemd.
// The error is the file's.
func Prospective(name unit.Name, src []byte, systemd int) (placement.Unit, error) {
	a, err := parse(name, src).asks(name)
	if err != nil {
		return placement.Unit{}, err
	}
	would := placement.Unit{Name: name, Wanted: true, Launched: true, Systemd: systemd}
	a.tell(&would)
	return would, nil
}

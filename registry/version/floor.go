package version

import (
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// Floor returns the oldest release that the cluster's records allow; 0 if none has raised it.
func Floor(view registry.View) Number {
	rec, _ := view.Get(registry.FloorKey)
	return ParseFloor(rec.Value)
}

// ParseFloor returns the number in the floor's record; 0 if the record is empty or damaged. It
// ignores the record's version, because the readers that matter most are older than the writer.
func ParseFloor(value []byte) Number {
	var record registry.Floor
	if proto.Unmarshal(value, &record) != nil {
		return 0
	}
	return Number(record.Release)
}

// Check returns why a program must not act as a control machine under a floor; nil if it may.
func Check(program, floor Number) error {
	if program >= floor {
		return nil
	}
	return api.OlderClusterd.Errorf("clusterd %v is below the cluster's floor; upgrade this machine to %v or later",
		program, floor)
}

// IsOutdated says whether a machine must get nothing new until it is upgraded, because it is below
// the floor or older than [Previous]. A missing record proves nothing, so nil is not outdated.
func IsOutdated(m *registry.Machine, floor Number) bool {
	return m != nil && OfMachine(m) < max(floor, Previous)
}

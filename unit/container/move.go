package container

import (
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// MayMove says whether a running unit may have to go to another machine when its text changes.
func MayMove(name unit.Name, before, after []byte) bool {
	old := optionsOfText(name, before)
	next := optionsOfText(name, after)
	return old.MayMove(&next)
}

// optionsOfText returns the options by which a unit is placed. An invalid text has none, because no
// machine gets it.
func optionsOfText(name unit.Name, text []byte) unit.Options {
	loaded, err := Load(name, text)
	if err != nil {
		return unit.Options{}
	}
	options, err := loaded.File.Options(name)
	if err != nil {
		return unit.Options{}
	}
	return bundle.WithArchitecture(options, text)
}

package version

import (
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// MinVersion returns the oldest release that the cluster's records allow; 0 if none has raised it.
func MinVersion(view registry.View) Number {
	rec, _ := view.Get(registry.MinVersionKey)
	return ParseMinVersion(rec.Value)
}

// ParseMinVersion returns the number in the minimum version's record; 0 if the record is empty or damaged. It
// ignores the record's version, because the readers that matter most are older than the writer.
func ParseMinVersion(value []byte) Number {
	var record registry.MinVersion
	if proto.Unmarshal(value, &record) != nil {
		return 0
	}
	return Number(record.Release)
}

// Check returns why a program must not act as a control machine under a minimum version; nil if it may.
func Check(program, minVersion Number) error {
	if program >= minVersion {
		return nil
	}
	return api.OlderClusterd.Errorf("clusterd %v is below the cluster's minimum version; upgrade this machine to %v or later",
		program, minVersion)
}

// IsOutdated says whether a machine must get nothing new until it is upgraded, because it is below
// the minimum version or older than [Previous]. A missing record proves nothing, so nil is not outdated.
func IsOutdated(m *registry.Machine, minVersion Number) bool {
	return m != nil && OfMachine(m) < max(minVersion, Previous)
}

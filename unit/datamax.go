package unit

import (
	"errors"

	"github.com/clusterd/clusterd/unit/option"
)

// dataMaxKey is declared here, and not in a package of its own, because it needs parseSize.
func dataMaxKey() option.Key[int64] {
	return option.New("DataMax", option.OneWord|option.Literal, option.RestartsAtFirst, "10G",
		"Limits the data in the unit's named volumes, without their snapshots: see [disk space](storage.md#disk-space).",
		readDataSize)
}

func dataFreeKey() option.Key[int64] {
	return option.New("DataFree", option.OneWord|option.Literal, option.RestartsAtFirst, "20G",
		"Reserves this much free space for the unit's named volumes, on standbys too: see [disk space](storage.md#disk-space).",
		readDataSize)
}

func readDataSize(_ int64, w option.Word) (int64, error) {
	// Below this, what btrfs reserves for a few open files would use a limit up.
	if n, ok := parseSize(w.Text); ok && n >= 16<<20 && n <= 1<<50 {
		return int64(n), nil
	}
	return 0, errors.New("it is a size from 16M to 1P, with one capital letter as its unit: M, G, T or P")
}

// DataMax returns the bytes that DataMax= allows; 0: there is no limit.
func (o *Options) DataMax() int64 {
	bytes, _ := OptionValue(o, dataMaxKey())
	return bytes
}

// DataFree returns the bytes that DataFree= keeps free; 0: the volumes have their pool's fair share.
func (o *Options) DataFree() int64 {
	bytes, _ := OptionValue(o, dataFreeKey())
	return bytes
}

// dataSizeLine returns DataMax= or DataFree= with its line; 0: the unit has neither key.
func (r *optionReader) dataSizeLine() (key string, line int) {
	for _, name := range []string{"DataMax", "DataFree"} {
		if _, set := r.features[name]; set {
			return name + "=", r.line(name)
		}
	}
	return "", 0
}

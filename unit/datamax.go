package unit

import (
	"errors"

	"github.com/clusterd/clusterd/unit/option"
)

// dataMaxKey is declared here, and not in a package of its own, because it needs parseSize.
func dataMaxKey() option.Key[int64] {
	return option.New("DataMax", option.OneWord|option.Literal, option.RestartsAtFirst, "10G",
		"Limits the data in the unit's named volumes, without their snapshots: see [disk space](space.md).",
		func(_ int64, w option.Word) (int64, error) {
			// Below this, what btrfs reserves for a few open files would use the limit up.
			if n, ok := parseSize(w.Text); ok && n >= 16<<20 && n <= 1<<50 {
				return int64(n), nil
			}
			return 0, errors.New("it is a size from 16M to 1P")
		})
}

// DataMax returns the bytes that DataMax= allows; 0: there is no limit.
func (o *Options) DataMax() int64 {
	bytes, _ := OptionValue(o, dataMaxKey())
	return bytes
}

// dataMaxLine returns the line of DataMax=; 0: there is none.
func (r *optionReader) dataMaxLine() int {
	if _, set := r.features["DataMax"]; !set {
		return 0
	}
	return r.line("DataMax")
}

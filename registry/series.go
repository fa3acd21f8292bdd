package registry

import (
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// VolumeSeriesPrefix is followed by a unit's name, and holds a VolumeSeries.
const VolumeSeriesPrefix = "owners/series/"

// VolumeSeriesKey holds a VolumeSeries.
func VolumeSeriesKey(u unit.Name) string { return VolumeSeriesPrefix + string(u) }

// recordGetter is the part of a view that the engine's records have, too.
type recordGetter interface {
	Get(key string) (Record, bool)
}

// VolumeSeriesOf returns the series of the implicit volumes that a unit of this name gets.
func VolumeSeriesOf(records recordGetter, u unit.Name) implicit.Series {
	rec, exists := records.Get(VolumeSeriesKey(u))
	if !exists {
		return 0
	}
	series, err := Decode[VolumeSeries](rec)
	if err != nil {
		return ^implicit.Series(0) // no other set has data there
	}
	return implicit.Series(series.Number)
}

// IsSetAside says that a volume was made for a former unit of this name, and is not for the present one.
func IsSetAside(records recordGetter, volume string, u unit.Name) bool {
	return implicit.IsOf(volume, string(u)) && implicit.SeriesOf(volume) != VolumeSeriesOf(records, u)
}

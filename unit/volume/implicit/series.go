package implicit

import (
	"strconv"
	"strings"
)

// Series tells apart the volumes of units that have had one name in different sets. It is 0 until a
// deployer takes a name under which another set has left data.
type Series uint32

// seriesMark precedes a series in a name, as in image-volume.db__1..data. No escaped text has it.
const seriesMark = "__"

// Name returns the volume for a clean, absolute path in a unit's container.
func (s Series) Name(unit, path string) string {
	return s.prefix(unit) + escape(strings.TrimPrefix(path, "/"), '/', pathBytesMax)
}

func (s Series) prefix(unit string) string {
	number := s.text()
	return mark + escape(strings.TrimSuffix(unit, ".service"), '@', unitBytesMax-len(number)) + number + separator
}

func (s Series) text() string {
	if s == 0 {
		return ""
	}
	return seriesMark + strconv.FormatUint(uint64(s), 10)
}

// SeriesOf returns the series of an implicit volume.
func SeriesOf(volume string) Series {
	head, _, _ := strings.Cut(volume, separator)
	_, digits, _ := strings.CutLast(head, seriesMark)
	number, _ := strconv.ParseUint(digits, 10, 32) // a shortened name can have __z
	return Series(number)
}

// IsOf says whether a volume is an implicit one of a unit's name, in any series.
func IsOf(volume, unit string) bool {
	return Is(volume) && strings.HasPrefix(volume, SeriesOf(volume).prefix(unit))
}

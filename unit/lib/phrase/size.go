package phrase

import "fmt"

// Size writes bytes for people.
func Size(bytes uint64) string {
	unit, name := sizeUnit(bytes)
	n := float64(bytes) / float64(unit)
	if n < 10 && unit > 1 {
		return fmt.Sprintf("%.1f %s", n, name)
	}
	return fmt.Sprintf("%.0f %s", n, name)
}

// SizeBound writes bytes with at most one decimal, for a comparison. Round a need up and a supply
// down, so that a shortage never reads as two equal sizes.
func SizeBound(bytes uint64, up bool) string {
	unit, name := sizeUnit(bytes)
	rest := bytes % unit * 10
	if up {
		rest += unit - 1
	}
	tenths := bytes/unit*10 + rest/unit
	if tenths%10 == 0 {
		return fmt.Sprintf("%d %s", tenths/10, name)
	}
	return fmt.Sprintf("%d.%d %s", tenths/10, tenths%10, name)
}

// sizeUnit returns the largest unit that a size fills.
func sizeUnit(bytes uint64) (unit uint64, name string) {
	unit = 1
	for _, name := range []string{"B", "KiB", "MiB", "GiB"} {
		if bytes < unit*1024 {
			return unit, name
		}
		unit *= 1024
	}
	return unit, "TiB"
}

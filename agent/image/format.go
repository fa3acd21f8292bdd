package image

import (
	"fmt"
	"time"
)

// FormatSize writes a number of bytes as docker does: 4.26MB.
func FormatSize(bytes int64) string {
	value := float64(bytes)
	unit := 0
	units := []string{"B", "kB", "MB", "GB", "TB"}
	for value >= 999.5 && unit < len(units)-1 { // three digits would round it to 1e+03
		value /= 1000
		unit++
	}
	return fmt.Sprintf("%.3g%s", value, units[unit])
}

// FormatAge writes a duration as docker does.
func FormatAge(d time.Duration) string {
	switch {
	case d < time.Second:
		return "Less than a second"
	case d < 2*time.Second:
		return "1 second"
	case d < time.Minute:
		return fmt.Sprintf("%d seconds", d/time.Second)
	case d < 2*time.Minute:
		return "About a minute"
	case d < time.Hour:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	case d < 2*time.Hour:
		return "About an hour"
	case d < 48*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d < 14*24*time.Hour:
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	case d < 60*24*time.Hour:
		return fmt.Sprintf("%d weeks", d/(7*24*time.Hour))
	case d < 2*365*24*time.Hour:
		return fmt.Sprintf("%d months", d/(30*24*time.Hour))
	}
	return fmt.Sprintf("%d years", d/(365*24*time.Hour))
}

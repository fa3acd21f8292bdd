package textcheck

import "fmt"

// Clip shortens a text that an error repeats. It quotes the text if it is cut, or if quote is set.
func Clip(s string, quote bool) string {
	const shown = 60
	switch {
	case len(s) > shown:
		return fmt.Sprintf("%q...", s[:shown])
	case quote:
		return fmt.Sprintf("%q", s)
	}
	return s
}

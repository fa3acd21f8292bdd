package output

import "github.com/clusterd/clusterd/cmd/escape"

// Colours says whether to print in colour, which only terminals get. See
// https://no-color.org.
type Colours bool

// These can be read on black, on white and on Solarized's backgrounds. The orange and bright
// green of systemctl can't, and plain red differs in each terminal's palette.
const (
	Red    = "\x1b[1;38;5;196m"
	Orange = "\x1b[38;5;166m"
	Green  = "\x1b[38;5;28m"
	Bold   = "\x1b[1m"
	plain  = "\x1b[0m"
)

func (c Colours) In(colour, text string) string {
	if !c || colour == "" || text == "" {
		return text
	}
	return escape.Own(colour) + text + escape.Own(plain)
}

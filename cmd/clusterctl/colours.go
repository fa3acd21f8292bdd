package main

import "github.com/clusterd/clusterd/cmd/escape"

// colours says whether to print in colour, which only terminals get. See
// https://no-color.org.
type colours bool

func (p *program) colours() colours {
	return colours(isTerminal(p.stdout) && p.getenv("NO_COLOR") == "" && p.getenv("TERM") != "dumb")
}

// These can be read on black, on white and on Solarized's backgrounds. The orange and bright
// green of systemctl can't, and plain red differs in each terminal's palette.
const (
	red    = "\x1b[1;38;5;196m"
	orange = "\x1b[38;5;166m"
	green  = "\x1b[38;5;28m"
	bold   = "\x1b[1m"
	plain  = "\x1b[0m"
)

func (c colours) in(colour, text string) string {
	if !c || colour == "" || text == "" {
		return text
	}
	return escape.Own(colour) + text + escape.Own(plain)
}

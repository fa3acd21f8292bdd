package monitorcalls

import (
	"regexp"
	"strings"
)

// JournalPattern compiles the argument of --grep. As in journalctl, one without capitals ignores case.
func JournalPattern(grep string) (*regexp.Regexp, error) {
	if grep == strings.ToLower(grep) {
		grep = "(?i)" + grep
	}
	return regexp.Compile(grep)
}

package journals

import (
	"regexp"
	"strings"
)

// Pattern compiles the argument of --grep. As in journalctl, one without capitals ignores case.
func Pattern(grep string) (*regexp.Regexp, error) {
	if grep == strings.ToLower(grep) {
		grep = "(?i)" + grep
	}
	return regexp.Compile(grep)
}

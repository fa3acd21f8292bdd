package unit

import (
	"errors"
	"strings"
)

// ParseConfig reads a configuration file with the syntax of unit files. Unlike a unit, it
// may have nothing but comments. section is the one that errors suggest.
func ParseConfig(name, section string, src []byte) (*File, error) {
	p := parse(name, src)
	for _, err := range p.errs {
		if syntax := new(SyntaxError); errors.As(err, &syntax) {
			syntax.Fix = strings.Replace(syntax.Fix, "[Service]", "["+section+"]", 1)
		}
	}
	return p.result()
}

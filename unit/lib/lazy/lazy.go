package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles the expression at its first call, and panics if it is wrong.
func Regexp(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}

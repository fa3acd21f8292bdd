package unit

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

var inlineVariable = lazy.Regexp(`\$\$|\$\{[^:}]*\}`)
var escapedByte = lazy.Regexp(`(?s)\\.`)

// ExpandArgument replaces the variables in one argument of a command, as systemd does. An argument
// $NAME becomes the words of its value.
func ExpandArgument(arg string, getenv func(string) string) (args []string, err error) {
	name, isWhole := strings.CutPrefix(arg, "$")
	if !isWhole || strings.HasPrefix(name, "{") || strings.HasPrefix(name, "$") {
		return []string{inlineVariable().ReplaceAllStringFunc(arg, func(found string) string {
			if found == "$$" {
				return "$"
			}
			return getenv(found[2 : len(found)-1])
		})}, nil
	}
	words, err := splitWords(escapedByte().ReplaceAllStringFunc(getenv(name), func(escape string) string {
		return fmt.Sprintf(`\x%02x`, escape[1]) + escape[2:] // here, \n is an n
	}), true)
	if err != nil {
		return nil, fmt.Errorf("split %s into words: %w", arg, err)
	}
	for _, w := range words {
		args = append(args, w.text)
	}
	return args, nil
}

package ineffective

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// commandSettings are the settings whose commands run without a shell, by section.
var commandSettings = [][2]string{
	{"Service", "ExecCondition"}, {"Service", "ExecStartPre"}, {"Service", "ExecStart"}, {"Service", "ExecStartPost"},
	{"Service", "ExecReload"}, {"Service", "ExecStop"}, {"Service", "ExecStopPost"}, {"Container", "Exec"},
}

// shellSyntax warns of each command with a redirection or another operator of a shell.
func (f file) shellSyntax() (warnings []string) {
	for _, setting := range commandSettings {
		for _, v := range f.parsed.Values(setting[0], setting[1]) {
			word := shellOperator(v.Text)
			if word == "" {
				continue
			}
			fix := "use sh -c '...'"
			if strings.Contains(word, ">") {
				fix = "the output is in the journal already; for a file, " + fix
			}
			const format = "%s: %s= runs no shell, so %s is passed to the program as an argument; %s; to pass it, put it in quotes"
			warnings = append(warnings, fmt.Sprintf(format, f.Position(v.Line), setting[1], word, fix))
		}
	}
	return warnings
}

// shellOperator returns the first word of a command that only a shell would act on; empty if there is none.
func shellOperator(command string) string {
	prefixes, argv, err := unit.SplitCommand(command)
	if err != nil || strings.Contains(prefixes, "|") { // that prefix asks for a shell
		return ""
	}
	// A word is without quotes if it is both an argument and a part of the text between spaces.
	written := strings.Fields(command)
	for _, word := range argv[1:] {
		if isOperator(word) && slices.Contains(written, word) {
			return word
		}
	}
	return ""
}

func isOperator(word string) bool {
	if slices.Contains([]string{"|", "||", "|&", "&", "&&", "<", "<<", "<<<"}, word) {
		return true
	}
	isOutput := strings.HasPrefix(strings.TrimLeft(word, "12&"), ">")
	isInput := strings.HasPrefix(word, "</") && !strings.HasSuffix(word, ">")
	return isOutput || isInput
}

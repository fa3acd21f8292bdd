package provider

import "strings"

// missingProgram returns Missing. Older release: it reports only the words.
func (r Result) missingProgram() string {
	if program, found := strings.CutPrefix(r.Failure, NotInstalled); found && r.Missing == "" {
		return program
	}
	return r.Missing
}

package report

import (
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
)

var (
	// message is what one call of Log, Error, Fatal or Skip prints: a file, a line, and a text whose
	// further lines are indented.
	message = regexp.MustCompile(`(?m)^ +(\S+\.go):(\d+): (.*(?:\n {8}.*)*)`)
	// verdict is a cause that testscript, the runtime, the compiler or package flag states by itself.
	verdict = regexp.MustCompile(`(?m)^ *FAIL: \S+:\d+: .*|^(panic|fatal error): .*|^WARNING: DATA RACE(\n.*){3}|` +
		`^\S+\.go:\d+:\d+: .*|^flag provided but not defined.*|^invalid value .* for flag .*`)
	framing = regexp.MustCompile(`(?m)^( *(===|---) |FAIL|PASS|ok ).*\n`)

	failingCall = regexp.MustCompile(`^\s*[\w.]+\.(Error|Fatal)f?\(`)
	loggingCall = regexp.MustCompile(`\.Logf?\(`)
	// labRoutine is what every lab test logs before its work, and after a failure.
	labRoutine = regexp.MustCompile(`^(queue_test|evidence)\.go$`)
)

// causeOf finds the reason for a failure. Events don't tell an error from a log line, and many tests
// log the cluster's state after an error, so it reads the line of source that each message names. A
// helper's message names the helper's caller; of such messages, the last is most likely the cause.
func (g *Group) causeOf(o *outcome) (cause string, isCertain bool) {
	output := o.output.String()
	if stated := verdict.FindString(output); stated != "" {
		return strings.TrimSpace(stated), true
	}
	for _, m := range message.FindAllStringSubmatch(output, -1) {
		text := strings.ReplaceAll(m[3], "\n        ", "\n")
		code := g.sourceLine(path.Join(o.Package, m[1]), m[2])
		if failingCall.MatchString(code) || strings.HasPrefix(text, "data race on ") {
			return text, true
		}
		if !loggingCall.MatchString(code) && !labRoutine.MatchString(m[1]) {
			cause = text
		}
	}
	if cause == "" {
		cause = strings.TrimSpace(framing.ReplaceAllString(output, ""))
	}
	return cause, false
}

// sourceLine returns "" for a file of another package.
func (g *Group) sourceLine(file, number string) string {
	text, err := fs.ReadFile(g.source, file)
	lines := strings.Split(string(text), "\n")
	n, _ := strconv.Atoi(number) // digits
	if err != nil || n < 1 || n > len(lines) {
		return ""
	}
	return lines[n-1]
}

func skipReason(output string) (reason string) {
	for _, m := range message.FindAllStringSubmatch(output, -1) {
		// testscript logs its script after the reason.
		if !labRoutine.MatchString(m[1]) && !strings.HasPrefix(reason, "needs ") {
			reason, _, _ = strings.Cut(m[3], "\n")
		}
	}
	return reason
}

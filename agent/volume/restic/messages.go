package restic

import (
	"bytes"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// openingsMax is how often restic may fail to reach a repository at its start. Version 0.14 gives up
// at once, while 0.18 would go on for 15 minutes. Providers word their refusals in too many ways to list.
const openingsMax = 3

var (
	retryLine  = lazy.Regexp(`(\w+\(.*\)) returned error, retrying after \S+: (.*)`)
	listedFile = lazy.Regexp(`<((data|index|snapshot)/[0-9a-f]+)>`)
	// permanentReason matches the answers of S3 servers that stay the same until somebody acts.
	permanentReason = lazy.Regexp(`(?i)signature we calculated|access key|access denied|token has expired|` +
		`bucket does not exist|authorization header is malformed`)
)

// retry is a request that has failed, and that restic is going to repeat.
type retry struct{ request, reason string }

func (r retry) isOpening() bool { return strings.HasPrefix(r.request, "Stat(<config/") }

// isPermanent is false for the removal of a lock: a backup succeeds with a key that may not delete.
func (r retry) isPermanent() bool {
	return permanentReason().MatchString(r.reason) && !strings.HasPrefix(r.request, "Remove(<lock/")
}

// messages collects restic's standard error, and reports the lines after which waiting is useless.
type messages struct {
	vanished func(file string) // may be nil
	giveUp   func(retry)

	text     bytes.Buffer
	seen     int   // how much of text was searched
	last     retry // zero once that request has succeeded
	openings int   // those that have failed
}

func (m *messages) Write(p []byte) (int, error) {
	m.text.Write(p)
	for line := range bytes.Lines(m.text.Bytes()[m.seen:]) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break
		}
		m.seen += len(line)
		m.noteVanished(string(line))
		m.noteRetry(string(line))
	}
	return len(p), nil
}

func (m *messages) noteVanished(line string) {
	if m.vanished == nil || !saysMissing(line) {
		return
	}
	if file := listedFile().FindStringSubmatch(line); file != nil {
		m.vanished(file[1])
	}
}

func (m *messages) noteRetry(line string) {
	if strings.Contains(line, m.last.request+" operation successful") {
		m.last = retry{}
	}
	found := retryLine().FindStringSubmatch(line)
	if found == nil || strings.Contains(line, "context canceled") { // the result of our own interrupt
		return
	}
	m.last = retry{request: found[1], reason: found[2]}
	if m.last.isOpening() {
		m.openings++
	}
	if m.last.isPermanent() || m.openings == openingsMax {
		m.giveUp(m.last)
	}
}

// failureAt returns the error with which restic would have ended after its retries.
func (r *Repository) failureAt(verb string, last retry) *failure {
	step := last.request
	if last.isOpening() {
		step = "unable to open config file"
	}
	return &failure{
		text:    "restic " + verb + ": " + step + ": " + r.cause(last.reason),
		missing: last.isOpening(),
		absent:  last.isOpening() && saysMissing(last.reason),
	}
}

package builder

import (
	"bytes"
	"cmp"
	"strings"
	"sync"
)

const (
	logLinesMax = 10000
	lineMax     = 16 << 10 // bytes; a longer line is kept in pieces
)

// Log collects a builder's output while only its progress is shown. It is safe for concurrent use.
type Log struct {
	mu       sync.Mutex
	lines    []string
	isCut    bool
	rest     []byte // of a line that has not ended
	step     string
	said     string // the step's last line
	warnings []string
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for part := range bytes.Lines(p) {
		if l.rest = append(l.rest, part...); part[len(part)-1] == '\n' || len(l.rest) > lineMax {
			l.add(plainLine(string(l.rest)))
			l.rest = l.rest[:0]
		}
	}
	return len(p), nil
}

func (l *Log) add(line string) {
	if l.lines = append(l.lines, line); len(l.lines) > logLinesMax {
		l.lines, l.isCut = l.lines[1:], true
	}
	if isWarning(line) && len(l.warnings) < logLinesMax {
		l.warnings = append(l.warnings, line)
	}
	if step, begins := stepOf(line); begins {
		l.step, l.said = step, ""
	} else if line != "" {
		l.said = line
	}
}

// stepOf recognizes the first line of a step.
func stepOf(line string) (step string, begins bool) {
	first, rest, _ := strings.Cut(line, " ")
	switch {
	case strings.HasPrefix(first, "#"): // BuildKit: #5 [2/3] RUN make
		return rest, strings.HasPrefix(rest, "[")
	case strings.HasPrefix(first, "["): // buildah with stages: [1/2] STEP 2/3: RUN make
		return line, strings.HasPrefix(rest, "STEP ")
	}
	return line, strings.EqualFold(first, "step")
}

func isWarning(line string) bool {
	if strings.HasSuffix(line, "[TARGETARCH TARGETOS TARGETPLATFORM]") { // buildah's remark on our own --platform
		return false
	}
	text := strings.TrimLeft(line, "#0123456789 [")
	return strings.HasPrefix(strings.ToLower(text), "warn") || strings.Contains(text, " level=warn")
}

// plainLine leaves out colours, and the text that a carriage return would overwrite.
func plainLine(line string) string {
	line = strings.TrimRight(line, "\r\n")
	parts := strings.Split(line[strings.LastIndexByte(line, '\r')+1:], "\x1b[")
	for i := 1; i < len(parts); i++ {
		if text, isColour := strings.CutPrefix(strings.TrimLeft(parts[i], "0123456789;"), "m"); isColour {
			parts[i] = text
		} else {
			parts[i] = "\x1b[" + parts[i]
		}
	}
	return strings.Join(parts, "")
}

// Progress returns two lines: the present step, and its latest output.
func (l *Log) Progress() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return "building " + l.step + "\n  " + cmp.Or(plainLine(string(l.rest)), l.said)
}

// Warnings returns the lines that matter even if the build succeeds.
func (l *Log) Warnings() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.warnings
}

// String returns the output, in complete lines.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	if l.isCut {
		text.WriteString("(earlier lines are left out; a pipe or a file gets all)\n")
	}
	for _, line := range l.lines {
		text.WriteString(line + "\n")
	}
	if len(l.rest) > 0 {
		text.WriteString(plainLine(string(l.rest)) + "\n")
	}
	return text.String()
}

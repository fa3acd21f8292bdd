package volumecmd

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// printEvery is how often progress is written to a log.
const printEvery = 10 * time.Second

// progressLog writes the progress of transfers to a log. The zero value has printed nothing.
type progressLog struct {
	last      []string
	printedAt time.Time
}

// print prints the lines that have changed, unless it has printed within printEvery.
func (l *progressLog) print(p *cli.Program, lines ...string) {
	if time.Since(l.printedAt) < printEvery {
		return
	}
	for _, line := range lines {
		if !slices.Contains(l.last, line) {
			p.Note("%s", line)
			l.printedAt = time.Now()
		}
	}
	l.last = lines
}

package await

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	// steadyFor is how long a subject's later states must last to be printed. An update takes a unit
	// through many states that pass at once.
	steadyFor = 3 * time.Second
	// figuresEvery is how often a state is printed again if only its figures have changed.
	figuresEvery = 30 * time.Second
)

// figures matches numbers, but not the digits within a name such as m1 or web@2.
var figures = lazy.Regexp(`(^|[ (/=])[0-9][0-9.]*( ?[kKMGT]?i?B\b)?`)

// Awaited is something that a command waits for.
type Awaited struct {
	Subject, State string
	// Stage stands for State when states are compared; empty: State without its figures.
	Stage string
}

func (a Awaited) String() string { return fmt.Sprintf("%s (%s)", a.Subject, a.State) }

// Notices prints what a command waits for into a log. A line has only the subjects whose state is
// new, so nothing is repeated, even if a state comes and goes.
type Notices struct {
	p        *cli.Program
	subjects map[string]*noticed
}

// noticed is what Notices remembers of one subject.
type noticed struct {
	stage     string
	since     time.Time
	printed   map[string]string // the last state of each stage that was printed
	printedAt time.Time
}

// NewNotices returns Notices that have printed nothing.
func NewNotices(p *cli.Program) *Notices { return &Notices{p: p, subjects: map[string]*noticed{}} }

// Print prints a line if something has changed. It is called repeatedly with all that is awaited, the
// most important first. Only the first few subjects are looked at.
func (n *Notices) Print(now time.Time, all ...Awaited) {
	var news []string
	isFirst := len(n.subjects) == 0
	for _, a := range all[:min(len(all), phrase.NamesMax)] {
		s := n.subjects[a.Subject]
		if s == nil {
			s = &noticed{printed: map[string]string{}}
			n.subjects[a.Subject] = s
		}
		if s.observe(a, now, isFirst) {
			news = append(news, a.String())
		}
	}
	if len(news) == 0 {
		return
	}
	if len(all) > phrase.NamesMax {
		news = append(news, fmt.Sprintf("and %d more", len(all)-len(news)))
	}
	n.p.Note("waiting for %s", strings.Join(news, ", "))
}

// observe says whether a state is to be printed now, and then counts it as printed. The first line
// is printed at once.
func (s *noticed) observe(a Awaited, now time.Time, isFirst bool) bool {
	stage := cmp.Or(a.Stage, figures().ReplaceAllString(a.State, "$1#"))
	if stage != s.stage {
		s.stage = stage
		s.since = now
	}
	last, isKnown := s.printed[stage]
	isNew := !isKnown && (isFirst || now.Sub(s.since) >= steadyFor)
	hasProgressed := isKnown && last != a.State && now.Sub(s.printedAt) >= figuresEvery
	if !isNew && !hasProgressed {
		return false
	}
	s.printed[stage] = a.State
	s.printedAt = now
	return true
}

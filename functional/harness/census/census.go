package census

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Census has the number of things of each kind. A kind is a class and a name in which * stands for
// each word with a digit: "key units/pr-*-web.service".
type Census map[string]int

var numbered = regexp.MustCompile(`[[:alnum:]]*[[:digit:]][[:alnum:]]*`)

func (c Census) add(class, name string, count int) {
	c[class+" "+numbered.ReplaceAllString(name, "*")] += count
}

// Totals returns the number of things in each class.
func (c Census) Totals() map[string]int {
	totals := map[string]int{}
	for kind, count := range c {
		class, _, _ := strings.Cut(kind, " ")
		totals[class] += count
	}
	return totals
}

// Reason says why the counts of some kinds may differ.
type Reason struct {
	Kinds     string // a regular expression for the beginning of a kind
	GrowthMax int    // of each kind
	Why       string
}

// Difference is a kind whose count has changed.
type Difference struct {
	Kind          string
	Before, After int
	Why           string // empty: no reason covers it
}

func (d Difference) String() string {
	text := fmt.Sprintf("%s: %d, then %d", d.Kind, d.Before, d.After)
	if d.Why == "" {
		return text
	}
	return text + ": " + d.Why
}

// Compare returns the differences, sorted by kind. The first reason that matches a kind decides.
func Compare(before, after Census, reasons []Reason) (explained, unexplained []Difference) {
	kinds := maps.Clone(before)
	maps.Copy(kinds, after)
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		d := Difference{Kind: kind, Before: before[kind], After: after[kind]}
		if d.Before == d.After {
			continue
		}
		i := slices.IndexFunc(reasons, func(r Reason) bool {
			return regexp.MustCompile("^(" + r.Kinds + ")").MatchString(kind)
		})
		if i < 0 || d.After-d.Before > reasons[i].GrowthMax {
			unexplained = append(unexplained, d)
			continue
		}
		d.Why = reasons[i].Why
		explained = append(explained, d)
	}
	return explained, unexplained
}

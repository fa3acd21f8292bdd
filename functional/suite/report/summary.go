package report

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// namesMax is how many skipped tests are named for each reason.
	namesMax = 3
	noTests  = "testing: warning: no tests to run\n"
)

// Summary describes the run. It has not passed after a failure, without any test, or after a skip
// whose reason is not expected.
func (g *Group) Summary(expected *regexp.Regexp) (text string, passed bool) {
	var count int
	var failures []string
	skipped := map[string][]string{} // by reason
	for _, o := range g.inOrder {
		switch {
		case o.verdict == "fail" || o.verdict == "":
			failures = append(failures, g.describeFailure(o)...)
		case o.Test == "": // of a whole package, only a failure counts
		case o.verdict == "skip":
			reason := cmp.Or(skipReason(o.output.String()), "no reason given")
			skipped[reason] = append(skipped[reason], o.String())
		case !strings.Contains(g.byName[Name{Package: o.Package}].output.String(), noTests):
			count++ // a test also passes if -run matches it, but none of its subtests
		}
	}
	if len(g.missing) > 0 {
		failures = append(failures, fmt.Sprintf("%d did not run (%s)", len(g.missing), some(g.missing)))
	}
	if count+len(failures)+len(skipped) == 0 {
		return "FAILED: no test ran\n", false
	}
	text = fmt.Sprintf("%d passed in %v\n", count, g.ended.Sub(g.begun).Round(time.Second)) + g.simulations()
	passed = len(failures) == 0
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		verdict := "skipped"
		if !expected.MatchString(reason) {
			verdict = "FAILED by an unexpected skip"
			passed = false
		}
		text += fmt.Sprintf("  %d %s: %s (%s)\n", len(skipped[reason]), verdict, reason, some(skipped[reason]))
	}
	for _, failure := range failures {
		text += "  FAILED: " + strings.ReplaceAll(failure, "\n", "\n      ") + "\n"
	}
	return text, passed
}

// describeFailure returns nothing for a parent that only repeats the failure of a child.
func (g *Group) describeFailure(o *outcome) []string {
	cause, isCertain := g.causeOf(o)
	hasFailedChild := slices.ContainsFunc(g.inOrder, func(child *outcome) bool {
		isBelow := o.Test == "" && child != o || strings.HasPrefix(child.Test, o.Test+"/")
		return child.verdict == "fail" && child.Package == o.Package && isBelow
	})
	if hasFailedChild && !isCertain {
		return nil
	}
	text := o.String()
	if o.verdict == "" {
		// go test passes a package whose test replaces or ends the process by a system call, with status 0.
		text += " did not run to its end"
	}
	if cause != "" {
		text += fmt.Sprintf(": %.600s", cause)
	}
	return []string{text}
}

var (
	seedsLine     = regexp.MustCompile(` ran (\d+) seeds `)
	exceptionLine = regexp.MustCompile(`exception (.+?): used (\d+) times; (ends .*)`)
)

// simulations adds up the counters that package seeds logs.
func (g *Group) simulations() string {
	var seeds int
	uses := map[string]int{}
	for _, o := range g.inOrder {
		for _, found := range seedsLine.FindAllStringSubmatch(o.output.String(), -1) {
			n, _ := strconv.Atoi(found[1]) // digits
			seeds += n
		}
		for _, found := range exceptionLine.FindAllStringSubmatch(o.output.String(), -1) {
			n, _ := strconv.Atoi(found[2])
			uses[found[1]+"; "+found[3]] += n
		}
	}
	if seeds == 0 {
		return ""
	}
	text := fmt.Sprintf("  %d simulated clusters\n", seeds)
	for _, exception := range slices.Sorted(maps.Keys(uses)) {
		text += fmt.Sprintf("  %6d × exception %s\n", uses[exception], exception)
	}
	return text
}

func some(names []string) string {
	if len(names) > namesMax {
		return strings.Join(names[:namesMax], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

package walkthrough

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// varying is what differs from one cluster to the next: how a page shows it, and what may be
// printed in its place. All else must be printed as the page has it.
var varying = []struct{ shown, printed string }{
	{`…`, `.*`},
	{`\bMay \d\d \d\d:\d\d:\d\d`, `\w+ \d\d \d\d:\d\d:\d\d`},
	{`\b\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`, `\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`},
	{`\b[0-9a-f]{8}\.\.\.`, `[0-9a-f]{8}\.\.\.`}, // a machine's id
	{`\b[0-9a-f]{12,}\b`, `[0-9a-f]{12,}`},       // of a container, an image, a cluster
	{`\[\d+\]:`, `\[\d+\]:`},                     // a process
	{`^0 \d+ 65536$`, `0 [1-9]\d* 65536`},        // a container's users on its machine
	{`\b\d+ records`, `\d+ records`},
	{`token is \d+`, `token is \d+`},
	{`this is api \d`, `this is api \d`},
	{`\bm\d\b`, `m\d`},
	{`\b10\.0\.0\.\d\b`, `10\.77\.0\.1\d`},
}

var (
	machineName  = regexp.MustCompile(`\bm\d\b`)
	instanceName = regexp.MustCompile(`\b(\d)\.api\b`)
	fencingToken = regexp.MustCompile(`token is (\d+)`)
)

// Lacking is the first line of a page that wasn't printed. Each needs a printed line of its own,
// in any order.
func Lacking(printed string, s Shown, pinned []string) string {
	var lines []string
	for line := range strings.Lines(printed) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	fixed := fixedBy(s.Command, pinned)
	for _, show := range s.Shows {
		want := strings.Join(strings.Fields(show), " ")
		if want == "…" {
			continue
		}
		if strings.HasSuffix(want, "[y/N]") {
			want += "…" // what follows the answer is on the question's line
		}
		i := slices.IndexFunc(lines, linePattern(want, fixed).MatchString)
		if i < 0 {
			return show
		}
		lines = slices.Delete(lines, i, i+1)
	}
	return ""
}

// fixedBy maps what would vary, but is named by a command or pinned, to what must be printed.
func fixedBy(command string, pinned []string) map[string]string {
	fixed := map[string]string{}
	for _, m := range append(machineName.FindAllString(command, -1), pinned...) {
		fixed[m], fixed["10.0.0."+m[1:]] = m, "10.77.0.1"+m[1:]
	}
	if instance := instanceName.FindStringSubmatch(command); instance != nil {
		fixed["this is api "+instance[1]] = "this is api " + instance[1]
	}
	return fixed
}

// linePattern matches what may be printed for a line of a page.
func linePattern(line string, fixed map[string]string) *regexp.Regexp {
	var groups []string
	for _, v := range varying {
		groups = append(groups, "("+v.shown+")")
	}
	pattern, done := "^", 0
	for _, at := range regexp.MustCompile(strings.Join(groups, "|")).FindAllStringSubmatchIndex(line, -1) {
		pattern += regexp.QuoteMeta(line[done:at[0]])
		done = at[1]
		if text, ok := fixed[line[at[0]:at[1]]]; ok {
			pattern += regexp.QuoteMeta(text)
			continue
		}
		group := slices.IndexFunc(at[2:], func(i int) bool { return i >= 0 }) / 2
		pattern += varying[group].printed
	}
	return regexp.MustCompile(pattern + regexp.QuoteMeta(line[done:]) + "$")
}

// highestToken is the highest fencing token in a text; 0: it has none.
func highestToken(text string) (highest int) {
	for _, found := range fencingToken.FindAllStringSubmatch(text, -1) {
		token, _ := strconv.Atoi(found[1]) // digits only
		highest = max(highest, token)
	}
	return highest
}

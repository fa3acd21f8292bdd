package listing

import (
	"fmt"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// Mark is a property of a test. Its text is the reason, unless the mark says otherwise. Above a
// package clause, a mark covers the whole package.
type Mark string

const (
	// Slow tests take seconds, so make test leaves them out.
	Slow Mark = "slow"
	// NoRace tests run without the race detector, which would be slow and have nothing to see.
	NoRace Mark = "norace"
	// Lab tests boot machines, so nothing is compiled beside them.
	Lab Mark = "lab"
	// Main is a lab test of a main path, for make test. It needs no tool, browser or other release.
	Main Mark = "main"
	// Promise is the lab test that CI always runs for the promise that the text names.
	Promise Mark = "promise"
	// Systemd is a lab test that depends on systemd's version, so it runs on a newer system, too.
	Systemd Mark = "systemd"
	// Heavy is a lab test that needs an emulator or a second whole build, or takes as long.
	Heavy Mark = "heavy"
	// Campaign tests take the flags -seed and -for, with which make soak gets many faults of them.
	Campaign Mark = "campaign"
	// Data is a campaign or a simulation that looks for lost data.
	Data Mark = "data"
	// Inside names the tests that run this one on a machine. Above a package clause, it covers one file.
	Inside Mark = "inside"
	// Needs names targets of the Makefile that no call of package needs spells out. Any declaration can have it.
	Needs Mark = "needs"
	// Benchtime is the value of that flag for a benchmark.
	Benchtime Mark = "benchtime"
)

var (
	knownMarks  = []Mark{Slow, NoRace, Lab, Main, Promise, Systemd, Heavy, Campaign, Data, Inside, Needs, Benchtime}
	labMarks    = []Mark{Main, Promise, Systemd, Heavy}
	meantAsMark = regexp.MustCompile(`^// ?test:[a-z]+( |$)`)
)

// Marks has the text of each mark.
type Marks map[Mark]string

// Has reports whether the mark is there.
func (m Marks) Has(mark Mark) bool { return m[mark] != "" }

func marksOf(doc *ast.CommentGroup) Marks {
	marks := Marks{}
	if doc == nil {
		return marks
	}
	for _, line := range doc.List {
		mark, text := parseMark(line.Text)
		if text != "" {
			marks[mark] = text
		}
	}
	return marks
}

// parseMark returns an empty text for a line that is no valid mark.
func parseMark(line string) (Mark, string) {
	rest, isMark := strings.CutPrefix(line, "//test:")
	name, text, _ := strings.Cut(rest, " ")
	if !isMark || !slices.Contains(knownMarks, Mark(name)) {
		return "", ""
	}
	return Mark(name), strings.TrimSpace(text)
}

// checkMarks refuses a mark that would have no effect, since its test would silently run less.
func checkMarks(positions *token.FileSet, file *ast.File, declared []*declaration) error {
	for _, group := range file.Comments {
		owner := slices.IndexFunc(declared, func(d *declaration) bool { return d.doc == group })
		for _, line := range group.List {
			if !meantAsMark.MatchString(line.Text) {
				continue
			}
			mark, text := parseMark(line.Text)
			if text == "" {
				return fmt.Errorf("%s: write //test:MARK and a reason, with one of %v", positions.Position(line.Pos()), knownMarks)
			}
			fitsOwner := owner >= 0 && (mark == Needs || declared[owner].isTest)
			if !fitsOwner && group != file.Doc {
				return fmt.Errorf("%s: put the mark directly above a test or a package clause", positions.Position(line.Pos()))
			}
		}
	}
	return nil
}

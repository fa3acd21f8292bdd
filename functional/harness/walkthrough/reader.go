package walkthrough

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// ManualFiles is a pattern for the files of all pages.
const ManualFiles = "cmd/manual/pages/*/*.md"

// PageText reads a page, in whichever folder it is.
func PageText(t testing.TB, page string) string {
	t.Helper()
	files, err := filepath.Glob(strings.Replace(ManualFiles, "*.md", page+".md", 1))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one page %s, got %q, %v", page, files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Reader does what a page says.
type Reader struct {
	*cluster.Cluster
	Dir     string // where the files of the page are, on the reader's computer
	printed string // by the last command
	// pinned are the machines whose place in the page is not left to chance: a unit prefers
	// them, or their power was cut.
	pinned []string
	// The highest fencing token so far. Where the page's rises, the printed one must.
	tokenShown, tokenPrinted int
}

// NewReader returns a reader who works in an empty directory.
func NewReader(t *testing.T, l *lab.Lab) *Reader {
	return &Reader{Cluster: cluster.New(t, l), Dir: t.TempDir()}
}

// Shown is a file that a page shows, or a command and what it prints.
type Shown struct {
	File, Text string
	Machine    string // on which the command is typed, as root; empty: the reader's computer
	Command    string
	Shows      []string
}

// IsCommand reports whether the page shows a command rather than a file.
func (s Shown) IsCommand() bool { return s.Command != "" }

var (
	prompt   = regexp.MustCompile(`^(m\d# |\$ )(.+)$`)
	hidden   = regexp.MustCompile(`^<!-- \$ (.+) -->$`)
	fileName = regexp.MustCompile(`^# ([\w@./-]+\.\w+)$`)
	// Looks are commands whose answer may come a moment later.
	Looks = regexp.MustCompile(`^clusterctl (list-|status|journal|events|history|doctor|names|routes|volume list)|^nsrun (ps|logs)|^curl |\bwget -qO- http`)
	pins  = regexp.MustCompile(`(?:hostname=|lab kill )(m\d)`)
)

// Steps are the files and commands of a page, in their order.
func (r *Reader) Steps(page string) []Shown {
	r.Helper()
	all := StepsOf(PageText(r, page))
	if !slices.ContainsFunc(all, Shown.IsCommand) {
		r.Fatalf("%s has no commands", page)
	}
	return all
}

// StepsOf returns the commands and files that a text of the manual shows, in order.
func StepsOf(text string) []Shown {
	var all []Shown
	open := false // whether the last step goes on
	fenced := false
	for l := range strings.Lines(text) {
		l = strings.TrimSuffix(l, "\n")
		code, indented := strings.CutPrefix(l, "    ")
		name := fileName.FindStringSubmatch(l)
		command := prompt.FindStringSubmatch(code)
		switch {
		case strings.HasPrefix(l, "```"):
			fenced = !fenced
			open = false
		case fenced && name != nil:
			all = append(all, Shown{File: name[1]})
			open = true
		case fenced && open:
			all[len(all)-1].Text += l + "\n"
		case hidden.MatchString(l):
			all = append(all, Shown{Command: hidden.FindStringSubmatch(l)[1]})
			open = false
		case indented && command != nil:
			all = append(all, Shown{Machine: strings.TrimRight(command[1], "$# "), Command: command[2]})
			open = true
		case indented && open:
			all[len(all)-1].Shows = append(all[len(all)-1].Shows, code)
		default:
			open = false
		}
	}
	return all
}

// Do writes the files and types the commands.
func (r *Reader) Do(steps []Shown) {
	r.Helper()
	for _, s := range steps {
		for _, pin := range pins.FindAllStringSubmatch(s.Text+s.Command, -1) {
			r.pinned = append(r.pinned, pin[1])
		}
		if s.Command != "" {
			r.follow(s)
			continue
		}
		path := filepath.Join(r.Dir, s.File)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(s.Text), 0o644)); err != nil {
			r.Fatal(err)
		}
		r.Pipe("m1", []byte(s.Text), "cat >/root/"+filepath.Base(s.File))
	}
}

// follow types a command, and compares what it prints with the page.
func (r *Reader) follow(s Shown) {
	r.Helper()
	for _, word := range strings.Fields(s.Command) { // what the reader copies from the last answer
		if begin, ok := strings.CutSuffix(word, "…"); ok {
			kind, _, _ := strings.Cut(begin, "+")
			for _, printed := range strings.Fields(r.printed) {
				if strings.HasPrefix(printed, kind+"+") {
					s.Command = strings.ReplaceAll(s.Command, word, printed)
				}
			}
		}
	}
	begun := time.Now()
	for {
		code, out := r.Type(s)
		missing := Lacking(out, s, r.pinned)
		tokenShown := highestToken(strings.Join(s.Shows, "\n"))
		tokenPrinted := highestToken(out)
		if missing == "" && tokenShown > r.tokenShown && tokenPrinted <= r.tokenPrinted {
			missing = fmt.Sprintf("a token above %d", r.tokenPrinted)
		}
		if code == 3 && strings.HasPrefix(s.Command, "clusterctl status ") {
			code = 0 // as with systemctl: the unit is not active
		}
		if code == 8 && strings.Contains(s.Command, " --dry-run") {
			code = 0 // something would change
		}
		if code == 0 && missing == "" {
			r.printed = out
			r.tokenShown = max(r.tokenShown, tokenShown)
			r.tokenPrinted = max(r.tokenPrinted, tokenPrinted)
			return
		}
		if !Looks.MatchString(s.Command) || time.Since(begun) > cluster.Failover {
			r.Fatalf("%s$ %s: exit code %d, and it doesn't show %q:\n%s", s.Machine, s.Command, code, missing, out)
		}
		r.BackOff(begun)
	}
}

// Type runs a command of a page, and confirms if the page shows a prompt.
func (r *Reader) Type(s Shown) (code int, out string) {
	r.Helper()
	line := s.Command
	if strings.Contains(strings.Join(s.Shows, "\n"), "[y/N]") {
		line = fmt.Sprintf("echo y | script -qec %q /dev/null", line)
	}
	if s.Machine == "" {
		return console.Shell(r.Cluster, r.Dir, line)
	}
	out, code = r.On(s.Machine, "bash", "-c", "cd /root; "+line+" 2>&1")
	return code, out
}

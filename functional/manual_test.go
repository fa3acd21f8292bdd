package functional

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/clusterd/clusterd/functional/lab"
)

// typedElsewhere are the pages with commands that TestManual and TestGuides… don't type, and where
// they are tested.
var typedElsewhere = map[string]string{
	"first-cluster": "it begins with fresh servers and a laptop; TestTutorial types it",
	"first-unit":    "it cuts a machine's power; TestManualInTheLab types it",
	"staging":       "TestEnvironments types it, and goes on with its sets",
	"fleet":         "it needs a cluster of fleet; TestFleet imports one, and TestFleetctl runs its client",
	"recovery":      "it loses all machines; TestRecovery types it",
	"upgrade":       "it needs packages of two releases; TestPackages types it",
	"logging":       "its commands need another package; TestJournalUpload types it",
}

// TestManual types what the manual's pages show, page by page. What is printed has to look as
// it does on the page. It types each page that has commands, unless another test does:
//
//   - An indented line that begins with "$ " is typed on the reader's computer, and one that
//     begins with "m1# " on that machine. The indented lines after it are what it prints.
//   - In a fenced block, a line "# name.ext" begins a file.
//   - A line "<!-- $ command -->" is typed, too, but no reader sees it. It does what the page
//     says in words, such as cutting the power.
func TestManual(t *testing.T) {
	takeTurn(t)
	c := installedMachines(t)
	if !t.Run("by-hand", func(t *testing.T) { newReader(t, c.lab).makeCluster() }) {
		t.Fatal("without a cluster there is no use in the other pages")
	}
	others := slices.Concat([]string{"by-hand"}, shopGuides, forgeGuides, otherGuides)
	c.typePages(pagesBut(t, slices.AppendSeq(others, maps.Keys(typedElsewhere))))
}

func TestManualInTheLab(t *testing.T) {
	takeTurn(t)
	ownCluster(t, lab.Options{Name: "manual-lab"}).typePages([]string{"first-unit"})
}

// manualFiles is a pattern for the files of all pages.
const manualFiles = "../cmd/manual/pages/*/*.md"

// pageText reads a page, in whichever folder it is.
func pageText(t testing.TB, page string) string {
	t.Helper()
	files, err := filepath.Glob(strings.Replace(manualFiles, "*.md", page+".md", 1))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one page %s, got %q, %v", page, files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pagesBut lists the pages that have commands, without some.
func pagesBut(t *testing.T, without []string) []string {
	files, err := filepath.Glob(manualFiles)
	if err != nil {
		t.Fatal(err)
	}
	var pages []string
	for _, file := range files {
		page := strings.TrimSuffix(filepath.Base(file), ".md")
		if slices.ContainsFunc(stepsOf(pageText(t, page)), shown.isCommand) {
			pages = append(pages, page)
		}
	}
	for _, page := range without {
		if !slices.Contains(pages, page) {
			t.Errorf("no page %s has commands; take it out of its list", page)
		}
	}
	return slices.DeleteFunc(pages, func(page string) bool { return slices.Contains(without, page) })
}

// installedMachines boots four machines that have the programs and nothing else.
func installedMachines(t *testing.T) *cluster {
	c := ownCluster(t, lab.Options{Name: "manual", Machines: 4, Bare: true})
	stage := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "make", "-s", "-C", "..", "install-clusterd", "DESTDIR="+stage).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	programs, err := exec.CommandContext(t.Context(), "tar", "-C", stage, "-c", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.running() {
		c.clean(m)
		c.pipe(m, programs, "tar -x --no-same-owner -C / && systemctl daemon-reload")
	}
	return c
}

// typePages types each page in a test of its own, and destroys the units that it leaves.
func (c *cluster) typePages(pages []string) {
	for _, page := range pages {
		c.TB.(*testing.T).Run(page, func(t *testing.T) {
			r := newReader(t, c.lab)
			r.do(r.steps(page))
		})
		c.try("destroy", "*")
	}
}

// reader does what a page says.
type reader struct {
	*cluster
	dir     string // where the files of the page are, on the reader's computer
	printed string // by the last command
	// pinned are the machines whose place in the page is not left to chance: a unit prefers
	// them, or their power was cut.
	pinned []string
	// The highest fencing token so far. Where the page's rises, the printed one must.
	tokenShown, tokenPrinted int
}

func newReader(t *testing.T, l *lab.Lab) *reader {
	return &reader{cluster: newCluster(t, l), dir: t.TempDir()}
}

// makeCluster types the page that creates a cluster. Before the power is cut there, it reads what clusterd has
// said: the first boot must say nothing untrue.
func (r *reader) makeCluster() {
	steps := r.steps("by-hand")
	cut := slices.IndexFunc(steps, func(s shown) bool { return strings.Contains(s.command, "lab kill") })
	if cut < 0 {
		r.Fatal("the page cuts no power")
	}
	r.do(steps[:cut])
	for _, m := range []string{"m1", "m2", "m3"} {
		said := r.journal(m, "clusterd")
		if strings.Contains(said, `step="remove copy-`) {
			// The second machine kept a copy of the registry until the third joined. That learner was removed.
			said = strings.ReplaceAll(said, "etcd: rejected stream from remote peer because it was removed", "")
		}
		if !strings.Contains(said, "machine registered") || strings.Contains(said, "was removed") || strings.Contains(said, "no quorum") || strings.Contains(said, "majority") {
			r.Errorf("want %s registered, and no word of a removal or a lost quorum:\n%s", m, said)
		}
	}
	r.do(steps[cut:])
}

// shown is a file that a page shows, or a command and what it prints.
type shown struct {
	file, text string
	machine    string // on which the command is typed, as root; empty: the reader's computer
	command    string
	shows      []string
}

func (s shown) isCommand() bool { return s.command != "" }

var (
	prompt   = regexp.MustCompile(`^(m\d# |\$ )(.+)$`)
	hidden   = regexp.MustCompile(`^<!-- \$ (.+) -->$`)
	fileName = regexp.MustCompile(`^# ([\w@./-]+\.\w+)$`)
	// looks are commands whose answer may come a moment later.
	looks = regexp.MustCompile(`^clusterctl (list-|status|journal|events|history|doctor|names|routes|volume list)|^nsrun (ps|logs)|^curl |\bwget -qO- http`)
	pins  = regexp.MustCompile(`(?:hostname=|lab kill )(m\d)`)
)

// steps are the files and commands of a page, in their order.
func (r *reader) steps(page string) []shown {
	r.Helper()
	all := stepsOf(pageText(r, page))
	if !slices.ContainsFunc(all, shown.isCommand) {
		r.Fatalf("%s has no commands", page)
	}
	return all
}

func stepsOf(text string) []shown {
	var all []shown
	open := false // whether the last step goes on
	fenced := false
	for l := range strings.Lines(text) {
		l = strings.TrimSuffix(l, "\n")
		code, indented := strings.CutPrefix(l, "    ")
		name, command := fileName.FindStringSubmatch(l), prompt.FindStringSubmatch(code)
		switch {
		case strings.HasPrefix(l, "```"):
			fenced, open = !fenced, false
		case fenced && name != nil:
			all, open = append(all, shown{file: name[1]}), true
		case fenced && open:
			all[len(all)-1].text += l + "\n"
		case hidden.MatchString(l):
			all, open = append(all, shown{command: hidden.FindStringSubmatch(l)[1]}), false
		case indented && command != nil:
			all, open = append(all, shown{machine: strings.TrimRight(command[1], "$# "), command: command[2]}), true
		case indented && open:
			all[len(all)-1].shows = append(all[len(all)-1].shows, code)
		default:
			open = false
		}
	}
	return all
}

// do writes the files and types the commands.
func (r *reader) do(steps []shown) {
	r.Helper()
	for _, s := range steps {
		for _, pin := range pins.FindAllStringSubmatch(s.text+s.command, -1) {
			r.pinned = append(r.pinned, pin[1])
		}
		if s.command != "" {
			r.follow(s)
			continue
		}
		path := filepath.Join(r.dir, s.file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(s.text), 0o644)); err != nil {
			r.Fatal(err)
		}
		r.pipe("m1", []byte(s.text), "cat >/root/"+filepath.Base(s.file))
	}
}

// follow types a command, and compares what it prints with the page.
func (r *reader) follow(s shown) {
	r.Helper()
	for _, word := range strings.Fields(s.command) { // what the reader copies from the last answer
		if begin, ok := strings.CutSuffix(word, "…"); ok {
			kind, _, _ := strings.Cut(begin, "+")
			for _, printed := range strings.Fields(r.printed) {
				if strings.HasPrefix(printed, kind+"+") {
					s.command = strings.ReplaceAll(s.command, word, printed)
				}
			}
		}
	}
	begun := time.Now()
	for {
		code, out := r.types(s)
		missing := lacking(out, s, r.pinned)
		tokenShown, tokenPrinted := highestToken(strings.Join(s.shows, "\n")), highestToken(out)
		if missing == "" && tokenShown > r.tokenShown && tokenPrinted <= r.tokenPrinted {
			missing = fmt.Sprintf("a token above %d", r.tokenPrinted)
		}
		if code == 3 && strings.HasPrefix(s.command, "clusterctl status ") {
			code = 0 // as with systemctl: the unit is not active
		}
		if code == 8 && strings.Contains(s.command, " --dry-run") {
			code = 0 // something would change
		}
		if code == 0 && missing == "" {
			r.printed = out
			r.tokenShown, r.tokenPrinted = max(r.tokenShown, tokenShown), max(r.tokenPrinted, tokenPrinted)
			return
		}
		if !looks.MatchString(s.command) || time.Since(begun) > failover {
			r.Fatalf("%s$ %s: exit code %d, and it doesn't show %q:\n%s", s.machine, s.command, code, missing, out)
		}
		r.backOff(begun)
	}
}

func (r *reader) types(s shown) (code int, out string) {
	r.Helper()
	line := s.command
	if strings.Contains(strings.Join(s.shows, "\n"), "[y/N]") {
		line = fmt.Sprintf("echo y | script -qec %q /dev/null", line)
	}
	if s.machine == "" {
		return r.shell(r.dir, line)
	}
	out, code = r.on(s.machine, "bash", "-c", "cd /root; "+line+" 2>&1")
	return code, out
}

// TestExamplesOfNsrun runs what nsrun's help shows as examples, on a machine that has the
// containers that they speak of.
func TestExamplesOfNsrun(t *testing.T) {
	c := clusterPool.cluster(t)
	defer c.on("m1", "sh", "-c", "nsrun rm --force web; nsrun volume rm data; nsrun network rm shop")
	c.must("m1", "systemd-run", "--quiet", "--collect", "--unit=examples", "nsrun", "run", "--name=web", "--publish=8080:80", "--health-cmd=true",
		"busybox", "sh", "-c", "trap : HUP; httpd -f -p 80 & while :; do wait; done")
	c.eventually("the container runs", soon, func() (string, bool) {
		out, code := c.on("m1", "nsrun", "exec", "web", "true")
		return out, code == 0
	})
	for _, verb := range []string{
		"run", "exec", "ps", "port", "logs", "inspect", "healthcheck", "kill", "info", "version", "help",
		"volume create", "volume ls", "volume inspect", "volume rm", "volume prune", "network create", "network ls", "network inspect", "network rm", "network prune",
		"pull", "images", "history", "tag", "rmi", "save", "verify", "stop", "wait", "rm", "container prune", "system prune", "load",
	} {
		said := c.must("m1", "sh", "-c", "nsrun help "+verb)
		_, example, found := strings.Cut(said, "Example: ")
		example, _, _ = strings.Cut(example, "\n")
		example = strings.TrimPrefix(example, "nsrun ")
		if !found || !strings.HasPrefix(example, verb) {
			t.Errorf("help of %s has no example:\n%s", verb, said)
			continue
		}
		if out, code := c.on("m1", "sh", "-c", "cd /root && nsrun "+example); code != 0 {
			t.Errorf("nsrun %s: exit code %d: %s", example, code, out)
		}
	}
}

// elsewhere are commands whose examples need more than a cluster, and have tests of their own.
const elsewhere = " image-push image-untrust import freeze thaw machine-add machine-upgrade machine-remove machine-confirm-dead machine-promote machine-demote operator operator-revoke volume-acknowledge volume-cancel volume-promote notify-add notify-mute notify-unmute notify-test notify-rm "

// TestExamplesOfClusterctl runs at least one example from each command's help.
func TestExamplesOfClusterctl(t *testing.T) {
	c := clusterPool.cluster(t)
	story, err := txtar.ParseFile("testdata/examples.txtar")
	if err != nil {
		t.Fatal(err)
	}
	dir := c.TempDir()
	for _, f := range story.Files {
		path := filepath.Join(dir, f.Name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.Data, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	ran := ""
	for line := range strings.Lines(string(story.Comment)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		ran += line
		if code, out := c.shell(dir, "export EDITOR=true; "+line); code != 0 {
			t.Errorf("$ %sexit code %d:\n%s", line, code, out)
		}
	}
	c.ctl("pages", dir) // one for each command
	pages, err := filepath.Glob(filepath.Join(dir, "man/man1/clusterctl-*.1"))
	if err != nil || len(pages) < 50 {
		t.Fatalf("%d commands have pages, %v", len(pages), err)
	}
	for _, page := range pages {
		name := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(page), "clusterctl-"), ".1")
		if strings.Contains(elsewhere, " "+name+" ") || strings.HasPrefix(name, "lab") || strings.HasPrefix(name, "completion") {
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		_, examples, _ := strings.Cut(string(text), ".SH EXAMPLE")
		examples, _, _ = strings.Cut(examples, ".SH SEE")
		found := false
		for line := range strings.Lines(strings.ReplaceAll(examples, "\\", "")) {
			example, _, _ := strings.Cut(strings.TrimSpace(line), "   ")
			found = found || strings.HasPrefix(example, "clusterctl ") && strings.Contains(ran, example)
		}
		if !found {
			t.Errorf("no example of %s was run:\n%s", name, examples)
		}
	}
}

package manual

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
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
	cluster.TakeTurn(t)
	c := installedMachines(t)
	if !t.Run("by-hand", func(t *testing.T) { makeCluster(walkthrough.NewReader(t, c.Lab)) }) {
		t.Fatal("without a cluster there is no use in the other pages")
	}
	others := slices.Concat([]string{"by-hand"}, shopGuides, forgeGuides, otherGuides)
	typePages(c, pagesBut(t, slices.AppendSeq(others, maps.Keys(typedElsewhere))))
}

func TestManualInTheLab(t *testing.T) {
	cluster.TakeTurn(t)
	typePages(cluster.Boot(t, lab.Options{Name: "manual-lab"}), []string{"first-unit"})
}

// pagesBut lists the pages that have commands, without some.
func pagesBut(t *testing.T, without []string) []string {
	files, err := filepath.Glob(walkthrough.ManualFiles)
	if err != nil {
		t.Fatal(err)
	}
	var pages []string
	for _, file := range files {
		page := strings.TrimSuffix(filepath.Base(file), ".md")
		if slices.ContainsFunc(walkthrough.StepsOf(walkthrough.PageText(t, page)), walkthrough.Shown.IsCommand) {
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
func installedMachines(t *testing.T) *cluster.Cluster {
	c := cluster.Boot(t, lab.Options{Name: "manual", Machines: 4, Bare: true})
	stage := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "make", "-s", "install-clusterd",
		"DESTDIR="+stage).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	programs, err := exec.CommandContext(t.Context(), "tar", "-C", stage, "-c", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Running() {
		packaging.Clean(c, m)
		c.Pipe(m, programs, "tar -x --no-same-owner -C / && systemctl daemon-reload")
	}
	return c
}

// typePages types each page in a test of its own, and destroys the units that it leaves.
func typePages(c *cluster.Cluster, pages []string) {
	for _, page := range pages {
		c.TB.(*testing.T).Run(page, func(t *testing.T) {
			r := walkthrough.NewReader(t, c.Lab)
			r.Do(r.Steps(page))
		})
		c.Try("destroy", "*")
	}
}

// makeCluster types the page that creates a cluster. Before the power is cut there, it reads what clusterd has
// said: the first boot must say nothing untrue.
func makeCluster(r *walkthrough.Reader) {
	steps := r.Steps("by-hand")
	cut := slices.IndexFunc(steps, func(s walkthrough.Shown) bool { return strings.Contains(s.Command, "lab kill") })
	if cut < 0 {
		r.Fatal("the page cuts no power")
	}
	r.Do(steps[:cut])
	for _, m := range []string{"m1", "m2", "m3"} {
		said := r.Journal(m, "clusterd")
		if strings.Contains(said, `step="remove copy-`) {
			// The second machine kept a copy of the registry until the third joined. That learner was removed.
			said = strings.ReplaceAll(said, "etcd: rejected stream from remote peer because it was removed", "")
		}
		raisesAlarm := strings.Contains(said, "was removed") ||
			strings.Contains(said, "no quorum") || strings.Contains(said, "majority")
		if !strings.Contains(said, "machine registered") || raisesAlarm {
			r.Errorf("want %s registered, and no word of a removal or a lost quorum:\n%s", m, said)
		}
	}
	r.Do(steps[cut:])
}

// TestExamplesOfNsrun runs what nsrun's help shows as examples, on a machine that has the
// containers that they speak of.
func TestExamplesOfNsrun(t *testing.T) {
	c := cluster.Borrow(t)
	defer c.On("m1", "sh", "-c", "nsrun rm --force web; nsrun volume rm data; nsrun network rm shop")
	c.Must("m1", "systemd-run", "--quiet", "--collect", "--unit=examples", "nsrun", "run", "--name=web",
		"--publish=8080:80", "--health-cmd=true",
		"busybox", "sh", "-c", "trap : HUP; httpd -f -p 80 & while :; do wait; done")
	c.Eventually("the container runs", cluster.Soon, func() (string, bool) {
		out, code := c.On("m1", "nsrun", "exec", "web", "true")
		return out, code == 0
	})
	for _, verb := range []string{
		"run", "exec", "ps", "port", "logs", "inspect", "healthcheck", "kill", "info", "version", "help",
		"volume create", "volume ls", "volume inspect", "volume rm", "volume prune", "network create", "network ls",
		"network inspect", "network rm", "network prune",
		"pull", "images", "history", "tag", "rmi", "save", "verify", "stop", "wait", "rm", "container prune", "system prune",
		"load",
	} {
		said := c.Must("m1", "sh", "-c", "nsrun help "+verb)
		_, example, found := strings.Cut(said, "Example: ")
		example, _, _ = strings.Cut(example, "\n")
		example = strings.TrimPrefix(example, "nsrun ")
		if !found || !strings.HasPrefix(example, verb) {
			t.Errorf("help of %s has no example:\n%s", verb, said)
			continue
		}
		if out, code := c.On("m1", "sh", "-c", "cd /root && nsrun "+example); code != 0 {
			t.Errorf("nsrun %s: exit code %d: %s", example, code, out)
		}
	}
}

// elsewhere are commands whose examples need more than a cluster, and have tests of their own.
const elsewhere = " image-push image-untrust import freeze thaw machine-add machine-upgrade machine-remove machine-confirm-dead machine-promote machine-demote operator operator-revoke volume-acknowledge volume-cancel volume-promote notify-add notify-mute notify-unmute notify-test notify-rm "

// TestExamplesOfClusterctl runs at least one example from each command's help.
func TestExamplesOfClusterctl(t *testing.T) {
	c := cluster.Borrow(t)
	story, err := txtar.ParseFile("functional/testdata/examples.txtar")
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
		if code, out := console.Shell(c, dir, "export EDITOR=true; "+line); code != 0 {
			t.Errorf("$ %sexit code %d:\n%s", line, code, out)
		}
	}
	c.Ctl("pages", dir) // one for each command
	pages, err := filepath.Glob(filepath.Join(dir, "man/man1/clusterctl-*.1"))
	if err != nil || len(pages) < 50 {
		t.Fatalf("%d commands have pages, %v", len(pages), err)
	}
	for _, page := range pages {
		name := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(page), "clusterctl-"), ".1")
		if strings.Contains(elsewhere, " "+name+" ") || strings.HasPrefix(name, "lab") ||
			strings.HasPrefix(name, "completion") {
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

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/rogpeppe/go-internal/txtar"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

//test:needs bin/released/0.5
const lastRelease = "bin/released/0.5"

// departures are the lines of the last release's scripts that no longer hold. Each of these lines
// must now have the opposite result, so a stale entry fails. A script without lines is not run.
var departures = []struct {
	script string
	lines  []int
	reason string
}{
	{"autoupdate", []int{45}, "every command exits with 9 after a rollback"},
	{"compose-crash", nil, "compose up -d awaits the release's verdict, as apply does"},
	{"compose-down-shared", nil, "two projects can't both declare a volume as their own"},
	{"compose-unkept-older", nil, "it needs a control machine of 0.3"},
	{"grant", []int{8}, "a unit outside a set may mount the set's volume only as an external one"},
	{"grant", []int{54, 56}, "a grant of the ingress's own ports is refused"},
	{"help", []int{58}, "a former name of a page is a word like any other"},
	{"import", []int{13, 20}, "import starts no unit that the old fleet still runs"},
	{"ingress", []int{6}, "every machine can run the ingress"},
	{"named", []int{2, 4, 6, 8, 10, 12, 17}, "a file on the command line that no unit reads is refused"},
	{"older-machines", nil, "it needs machines of 0.3"},
	{"rollout", []int{46}, "every command exits with 9 after a rollback"},
	{"programs", []int{19, 25}, "private files are refused"},
	{"route-tcp", []int{6}, "every ingress machine has TCP routes"},
	{"set-origin", nil, "every change from another origin is refused, also outside git"},
	{"set-renamed", nil, "it compares strict clusters with others"},
	{"snapshot", []int{41}, "--dry-run replaces the command plan"},
	{"stdin", []int{28}, "--dry-run replaces the command plan"},
	{"strict", nil, "there is one mode"},
	{"strict-labels", nil, "there is one mode"},
	{"strict-rollback", nil, "a rollback reopens no port without consent"},
	{"strict-unread", nil, "there is one mode"},
	{"travelling", []int{23}, "a line that systemd ignores in an environment file needs --allow-unknown"},
	{"unprotect", []int{27}, "a script gets no further than a terminal"},
	{"unprotect-schedule", []int{6}, "a script gets no further than a terminal"},
	{"update-json", []int{41, 53}, "every command exits with 9 after a rollback"},
	{"verify", []int{36, 87}, "a misspelt key in [X-Fleet] is refused"},
}

// upgradeSteps are the edits that the changelog asks of the last release's scripts.
var upgradeSteps = []struct{ script, old, next string }{
	{"compose-down", "\nexec clusterctl compose --profile", "\ncopy shop_outside m1 1\nexec clusterctl compose --profile"},
	{"dataplan", "Volume=media:/posts", "Volume=posts:/posts"},
	{"dataplan", "--yes --no-block ./shop", "--yes --no-block --unprotect=media ./shop"},
	{"dataplan", "rollback --set shop", "rollback --unprotect=uploads --set shop"},
	{"declarations-file", `"laterField": 1}`, `"laterField": 1}, {"kind": "publish", "meaning": "always"}`},
	{"ingress-declare", "come from a file.", "come from a file.\nexec clusterctl ingress declare publish always"},
	{"json", "ingress ca ", "ingress ca --domains= "},
	{"programs", "exits 8 clusterctl apply --dry-run ./good.service\noverlay", "overlay"},
	{"route-plans", "start --no-block --replace", "start --unprotect=shop.test/admin --no-block --replace"},
	{"route-tcp", "start --no-block ./git.service", "start --unprotect=git.test/admin --no-block ./git.service"},
	{"route-tcp", "--replace ./slip", "--replace --unprotect=git.test/admin ./slip"},
	{"secretsteps", "rollback --no-block", "rollback --unprotect=cert,key --no-block"},
	{"sets", "rollback --set shop", "rollback --unprotect=pw --set shop"},
	{"unprotect", " --unprotect", " --unprotect=db,shop.test,store-2,token"},
	{"unprotect", "exec clusterctl apply --yes --set shop ./protected/web.container\n\n", "exec clusterctl start --replace --unprotect=db,shop.test ./shop/web.container\nexec clusterctl apply --yes --set shop ./protected/web.container\n\n"},
	{"unprotect-compose", " --unprotect", " --unprotect=shop_data,wiki.test"},
	{"unprotect-run", " --unprotect", " --unprotect=rows"},
	{"unprotect-schedule", " --unprotect", " --unprotect=cluster"},
	{"unprotect-unloaded", " --unprotect", " --unprotect=rows"},
	{"unprotect", "\nCopies=2\n", "\nCopies=2\nMaxLoss=1min\n"},
	{"unprotect", "s/confirm=replicated//", "s/confirm=replicated/confirm=no/"},
	{"unprotect-compose", "x-cluster: {Copies:", "x-cluster: {MaxLoss: 1min, Copies:"},
}

// presentFields renames the fields of the records that scripts write in protobuf's text format. Stored
// records have only the fields' numbers.
var presentFields = strings.NewReplacer(` holder:"`, ` primary:"`, ` slice:"`, ` machine_subnet:"`)

// TestReleasedScripts runs the scripts of the last release, from git, against the present clusterctl.
// Exit codes, kinds of errors, tables and other data count; the wording of messages does not.
//
//test:slow it runs all scripts once more, and needs the git history
//test:norace it starts programs
func TestReleasedScripts(t *testing.T) {
	if testing.Short() {
		t.Skip("runs all scripts once more")
	}
	released := needs.Built(t, "../../"+lastRelease+"/clusterctl", lastRelease)
	scripts := scriptsAt(t, releasedCommit(t))
	invertDepartures(t, scripts)
	for _, step := range upgradeSteps {
		text := string(txtar.Format(scripts[step.script]))
		scripts[step.script] = txtar.Parse([]byte(strings.ReplaceAll(text, step.old, step.next)))
	}
	params := scriptParams(t.TempDir())
	for name, script := range scripts {
		commands := presentFields.Replace(string(script.Comment))
		script.Comment = withoutWording(withPresentMachines([]byte(commands)))
		if err := os.WriteFile(filepath.Join(params.Dir, name+".txtar"), txtar.Format(script), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	params.ContinueOnError = true
	params.Cmds["table"] = func(ts *testscript.TestScript, _ bool, args []string) { compareColumns(ts, released, args) }
	testscript.Run(t, params)
}

// releasedCommit reads the commit of the last release from the Makefile.
func releasedCommit(t *testing.T) string {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`(?m)^RELEASE := (\w+)$`).FindSubmatch(makefile)
	if match == nil {
		t.Fatal("the Makefile has no RELEASE")
	}
	return string(match[1])
}

// scriptsAt returns the scripts of a commit by their names.
func scriptsAt(t *testing.T, commit string) map[string]*txtar.Archive {
	git := func(args ...string) []byte {
		cmd := exec.CommandContext(t.Context(), "git", args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v", cmd, err)
		}
		return out
	}
	dir := commit + ":cmd/clusterctl/testdata/script"
	scripts := map[string]*txtar.Archive{}
	for file := range strings.FieldsSeq(string(git("ls-tree", "--full-tree", "--name-only", dir))) {
		scripts[strings.TrimSuffix(file, ".txtar")] = txtar.Parse(git("show", dir+"/"+file))
	}
	return scripts
}

func invertDepartures(t *testing.T, scripts map[string]*txtar.Archive) {
	for _, d := range departures {
		script := scripts[d.script]
		if script == nil {
			t.Fatalf("there is no script %s; remove the departure %q", d.script, d.reason)
		}
		if d.lines == nil {
			delete(scripts, d.script)
			continue
		}
		lines := strings.Split(string(script.Comment), "\n")
		checked := strings.Split(string(withoutWording(script.Comment)), "\n")
		for _, n := range d.lines {
			if n > len(lines) || checked[n-1] == "" || checked[n-1][0] == '#' {
				t.Fatalf("line %d of %s checks nothing; correct the departure %q", n, d.script, d.reason)
			}
			lines[n-1] = inverted(lines[n-1])
		}
		script.Comment = []byte(strings.Join(lines, "\n"))
	}
}

// inverted returns a line that passes only if the given line fails. A refused command must succeed.
func inverted(line string) string {
	if refusal := regexp.MustCompile(`^exits [1-9]\d* (\S+ )?clusterctl `).FindString(line); refusal != "" {
		return "exec clusterctl " + strings.TrimPrefix(line, refusal)
	}
	if rest, isNegated := strings.CutPrefix(line, "! "); isNegated {
		return rest
	}
	return "! " + line
}

const (
	// lineStart matches the conditions and the negation before a script's command.
	lineStart = `^(\[\S+\] )*(! )?`
	// tableVerbs print a table, and change nothing.
	tableVerbs = `(list-[a-z-]+|history|routes|names|top|[a-z]+ (list|ls|ps|declarations|operations|snapshots))( |$)`
	// dataVerbs print other output that programs read.
	dataVerbs = `(cat|config|convert|exec|export|is-[a-z-]+|port|ps|shell|show)( |$)`
)

var (
	runsProgram   = regexp.MustCompile(lineStart + `(exec|exits|wait)\b`)
	checksMessage = regexp.MustCompile(lineStart + `(message|stderr|cmp stderr) `)
	checksStdout  = regexp.MustCompile(lineStart + `(stdout|cmp stdout) `)
	printsTable   = regexp.MustCompile(`^exec clusterctl (` + tableVerbs + `|image trust$)[^&]*$`)
	printsData    = regexp.MustCompile(`clusterctl (.* )?(` + tableVerbs + `|` + dataVerbs + `|-o|--output|--fields)`)
	isForPeople   = regexp.MustCompile(`script -|help\b`) // script provides a terminal
	tableHeader   = regexp.MustCompile(`(?m)^[A-Z][A-Z0-9%/_ -]*$`)
)

// releaseMarks are the fields by which the last release's scripts say that a machine is up to date, or
// that the cluster is strict.
var releaseMarks = regexp.MustCompile(` (ingress_software:"\w+"|facts\{key:"release" value:"\d+"\})|overlay strict ''`)

// withPresentMachines gives a script's machines the present release, since a half-upgraded cluster takes no new units.
func withPresentMachines(script []byte) []byte { return releaseMarks.ReplaceAll(script, nil) }

// withoutWording blanks the checks of messages, so that each line keeps its number. It passes the
// commands that print tables to compareColumns.
func withoutWording(script []byte) []byte {
	lines := strings.Split(string(script), "\n")
	isData := false
	for i, line := range lines {
		switch {
		case printsTable.MatchString(line) && !isForPeople.MatchString(line):
			isData = true
			lines[i] = "table" + strings.TrimPrefix(line, "exec clusterctl")
		case runsProgram.MatchString(line):
			isData = printsData.MatchString(line) && !isForPeople.MatchString(line)
		case checksMessage.MatchString(line), checksStdout.MatchString(line) && !isData:
			lines[i] = ""
		}
	}
	return []byte(strings.Join(lines, "\n"))
}

// compareColumns runs a command with the released clusterctl, and then with the present one, whose
// table must begin with the same columns. Many scripts check only some cells by themselves.
func compareColumns(ts *testscript.TestScript, released string, args []string) {
	columnsOf := func(program string) []string {
		ts.Check(ts.Exec(program, args...))
		return strings.Fields(tableHeader.FindString(ts.ReadFile("stdout")))
	}
	was := columnsOf(released)
	now := columnsOf("clusterctl")
	if len(now) < len(was) || !slices.Equal(now[:len(was)], was) {
		ts.Fatalf("the columns are %v, and were %v", now, was)
	}
}

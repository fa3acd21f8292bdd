package plan

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

// The tests of this file judge the plan for our own source.
const top = "../../../"

var readSource = sync.OnceValues(func() ([]listing.Test, error) { return listing.Read(os.DirFS(top)) })

func ourTests(t *testing.T) ([]listing.Test, Times) {
	tests, err := readSource()
	if err != nil {
		t.Fatal(err)
	}
	times, err := ParseTimes(readText(t, TimesFile))
	if err != nil {
		t.Fatal(err)
	}
	return tests, times
}

func readText(t *testing.T, file string) string {
	text, err := os.ReadFile(top + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func bash(script string) (string, error) {
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir = top
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// grepTests finds the names of tests by their directories without package listing, so whatever
// their build tags and marks are.
func grepTests(t *testing.T) map[string][]string {
	out, err := bash(`grep -rl --include='*_test.go' --exclude-dir=bin --exclude-dir=testdata '^func ' *`)
	if err != nil {
		t.Fatal(err, out)
	}
	// The other alternatives pass over strings and comments, in which source can stand as text.
	function := regexp.MustCompile("(?m)^func ((?:Test|Fuzz)\\w*)\\(\\w* ?\\*testing\\.[TF]\\)|`[^`]*`|//.*|" + `"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'`)
	byDir := map[string][]string{}
	for _, file := range strings.Fields(out) {
		text := readText(t, file)
		if runtime.GOARCH != "amd64" && strings.HasPrefix(text, "//go:build (amd64") {
			continue
		}
		for _, found := range function.FindAllStringSubmatch(text, -1) {
			if found[1] != "" {
				byDir[path.Dir(file)] = append(byDir[path.Dir(file)], found[1])
			}
		}
	}
	return byDir
}

// TestShardsHoldEveryTest applies the very flags that go test gets.
func TestShardsHoldEveryTest(t *testing.T) {
	tests, times := ourTests(t)
	inSource := grepTests(t)
	for _, n := range []int{1, 30, shardsMax} {
		runs := map[string][]Mode{}
		for k, shard := range Shards(All(tests), n, times) {
			if len(shard.Jobs) == 0 {
				t.Errorf("shard %d/%d is empty", k+1, n)
			}
			for _, c := range Commands(shard.Jobs, tests) {
				for _, name := range selectedBy(c, inSource) {
					runs[name] = append(runs[name], c.Mode)
				}
			}
		}
		unlisted := map[string]bool{}
		for dir, names := range inSource {
			for _, name := range names {
				unlisted[dir+" "+name] = true
			}
		}
		for _, test := range tests {
			name := test.Package + " " + test.Name
			delete(unlisted, name)
			if test.IsBenchmark() || test.Has(listing.Inside) || strings.HasPrefix(test.Name, "Example") {
				continue
			}
			modes := slices.Sorted(slices.Values(runs[name]))
			if len(modes) == 0 || len(slices.Compact(modes)) != len(modes) {
				t.Errorf("%d shards run %s in the modes %v; want at least one, and each once", n, name, runs[name])
			}
		}
		if len(unlisted) > 0 {
			t.Fatalf("no shard has %q; remove the build tag, or name a runner with the mark inside", slices.Sorted(maps.Keys(unlisted)))
		}
	}
}

func selectedBy(c *Command, inSource map[string][]string) (selected []string) {
	patterns := map[string]*regexp.Regexp{"-skip": regexp.MustCompile("^$")}
	for _, flag := range c.Filter("") {
		name, pattern, _ := strings.Cut(flag, "=")
		patterns[name] = regexp.MustCompile(pattern)
	}
	for _, dir := range c.Packages {
		for _, name := range listing.Set(inSource[dir]) {
			if patterns["-run"].MatchString(name) && !patterns["-skip"].MatchString(name) {
				selected = append(selected, dir+" "+name)
			}
		}
	}
	return selected
}

func TestRunnersAndTargetsExist(t *testing.T) {
	tests, _ := ourTests(t)
	all := All(tests)
	var targets []string
	for _, test := range tests {
		targets = listing.Set(targets, test.Targets)
		for _, runner := range strings.Fields(test.Marks[listing.Inside]) {
			if !slices.ContainsFunc(all, func(j Job) bool { return j.Name == runner }) {
				t.Errorf("%s runs inside %s, which no shard has", test.Name, runner)
			}
			if runner == "TestUnitsAsSystemdHasThem" && !strings.HasPrefix(test.Name, "TestMachine") {
				t.Errorf("%s leaves %s out; begin its name with TestMachine", runner, test.Name)
			}
		}
	}
	if out, err := bash("MAKEFLAGS= make --dry-run SHELL=true " + strings.Join(targets, " ") + " >/dev/null"); err != nil {
		t.Errorf("tests ask for %v: %v: %s", targets, err, out)
	}
}

// ciSteps runs .ci/run with functions in place of git and make. The given target fails.
func ciSteps(commits int, failing string) (steps []string, err error) {
	out, err := bash(fmt.Sprintf(`git() { echo %d; }; make() { [ "$1" != %q ]; }; export -f git make; .ci/run`, commits, failing))
	for _, found := range regexp.MustCompile("== make (.*)").FindAllStringSubmatch(out, -1) {
		steps = append(steps, found[1])
	}
	return steps, err
}

func TestCITakesEachLightShardInTurn(t *testing.T) {
	const secondsMax = 9 * 60 // leaves 6 of a shard's 15 minutes for its builds
	readText(t, ".ci/run")    // go test's cache doesn't see what bash reads
	taken := map[int]bool{}
	var k, n int
	for commits := range shardsMax {
		steps, err := ciSteps(commits, "")
		shard, isInOrder := strings.CutPrefix(strings.Join(steps, "; "), "demo; test STRICT=1; lab-down; lint; test-all SHARD=promises; test-all SHARD=")
		if err != nil || !isInOrder {
			t.Fatalf(".ci/run: %v, with the steps %q", err, steps)
		}
		k, n, err = ParseShard(shard)
		if err != nil {
			t.Fatal(err)
		}
		taken[k] = true
	}
	tests, times := ourTests(t)
	matrix := "shard: [ci"
	for i, shard := range Shards(All(tests), n, times) {
		matrix += fmt.Sprint(", ", i+1)
		for _, j := range where(shard.Jobs, func(j Job) bool { return j.IsHeavy() == taken[i+1] }) {
			t.Errorf("%s is heavy: %v, and CI takes its shard %d: %[2]v", j.Name, j.IsHeavy(), i+1)
		}
		if taken[i+1] && shard.Seconds > secondsMax {
			t.Errorf("shard %d/%d has %.0f s of tests, want at most %d; use more shards", i+1, n, shard.Seconds, secondsMax)
		}
	}
	for _, want := range []string{matrix + "]", fmt.Sprintf("make test-all SHARD=${{ matrix.shard }}/%d\n", n)} {
		if !strings.Contains(readText(t, ".github/workflows/ci.yml"), want) {
			t.Errorf("the workflow lacks %q", want)
		}
	}
}

func TestCIFailsWithAnyStep(t *testing.T) {
	for _, target := range []string{"demo", "test", "lint", "test-all"} {
		if steps, err := ciSteps(1, target); err == nil || len(steps) < 5 {
			t.Errorf("make %s fails, and .ci/run ends with %v after %q", target, err, steps)
		}
	}
}

func TestEachPromiseHasOneLabTest(t *testing.T) {
	tests, _ := ourTests(t)
	var promises []string
	for _, j := range where(Promises(tests), func(j Job) bool { return j.Mode == Lab }) {
		promises = append(promises, j.Marks[listing.Promise])
	}
	slices.Sort(promises)
	const want = "a calm machine, confirmed writes, durability, guards, no old data, one writer, the tutorial, upgrade"
	if got := strings.Join(promises, ", "); got != want {
		t.Errorf("CI tests %s; want %s", got, want)
	}
}

func TestCIRunsTheSimulationsOfAllMutants(t *testing.T) {
	tests, _ := ourTests(t)
	promises := Promises(tests)
	named := regexp.MustCompile(`"(Test\w+)"`).FindAllStringSubmatch(readText(t, "engine/sim/mutants/mutants.go"), -1)
	if len(named) == 0 {
		t.Fatal("mutants.go names no simulation")
	}
	for _, found := range named {
		if !slices.ContainsFunc(promises, func(j Job) bool { return j.Mode == Caught && j.Name == found[1] }) {
			t.Errorf("%s catches mutants, but CI doesn't run it on every commit", found[1])
		}
	}
}

// Without the build, a lab test would judge the programs of an earlier source.
func TestLabsGetFreshPrograms(t *testing.T) {
	tests, _ := ourTests(t)
	for _, j := range slices.Concat(Main(tests), Promises(tests)) {
		if j.Mode == Lab && !slices.Contains(j.Targets, "build") {
			t.Errorf("%s asks only for %v", j.Name, j.Targets)
		}
	}
}

// make test prepares nothing else, so that it is quick and works from a tarball.
func TestMainJobsNeedOnlyOurPrograms(t *testing.T) {
	tests, _ := ourTests(t)
	for _, j := range Main(tests) {
		if slices.ContainsFunc(j.Targets, func(target string) bool { return target != "build" }) {
			t.Errorf("%s is in make test, but asks for %v", j.Name, j.Targets)
		}
	}
}

func TestHalfOfASoakGoesToData(t *testing.T) {
	tests, _ := ourTests(t)
	byData := map[bool]time.Duration{}
	for _, s := range Soak(All(tests), time.Hour) {
		byData[s.Jobs[0].Has(listing.Data)] += s.Time
	}
	if byData[true] != time.Hour/2 || byData[false] != time.Hour/2 {
		t.Errorf("of an hour, data gets %v and the rest %v", byData[true], byData[false])
	}
}

package unit

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/option"
	docker "github.com/clusterd/clusterd/unit/run"
)

// Options are what a unit file's [X-Cluster] section asks of the cluster, its
// specifiers expanded for one unit.
type Options struct {
	// Global units run on every machine that fits.
	Global bool
	// MachineID is the only machine that fits: an unambiguous prefix of its id,
	// or its host name. Empty means any.
	MachineID string
	// MachineOf are full names, or patterns of names, of units that must be on
	// the same machine.
	MachineOf []string
	// After are full names of units that must be active, on whatever
	// machine, before this unit is first placed.
	After []string
	// Conflicts are patterns (path.Match) of names of units that must not be on
	// the same machine.
	Conflicts []string
	// Replaces are patterns of names of units that make room.
	Replaces []string
	// Requirements are what the machine's metadata must meet, all of them,
	// sorted by key.
	Requirements []Requirement
	// Prefer are requirements that the machine should meet if one can.
	Prefer []Requirement
	// Spread are the metadata keys over whose values units of the same template
	// should be spread out.
	Spread []string
	// Priority says which unit goes first where there isn't room for all: the larger
	// number. 0 is usual.
	Priority int
	// Requests is what the unit needs where its own limits don't say.
	Requests Resources
	// MinAvailable is how many instances of the unit's template are to stay
	// active while this one is moved without need: by a drain, or as an operator
	// wishes.
	MinAvailable Available
	// Fencing says what has to be certain about a lost machine before the unit
	// starts elsewhere.
	Fencing Fencing
	// DeclinesFencing says that the file has Fencing=none, so that no fencing is implied.
	DeclinesFencing bool
	// Fresh lets the unit start on another machine than the one that has its volumes,
	// with empty ones, as Data=fresh asks.
	Fresh bool
	// UpdateSettle is how long a unit that runs and got another version has to stay active and
	// healthy before the version counts as good; 10 s unless the file says otherwise.
	UpdateSettle time.Duration
	// MayExit says that a version has not failed if its program exits with code 0.
	MayExit bool
	// Submitted says that applying a directory only submits the unit, as Start=no asks.
	Submitted bool
	// Instances is how many instances of a template run when its directory is
	// applied; 0 when it doesn't say.
	Instances int
	// Name is a further name by which other units find this one.
	Name string
	// Networks are those that a service without a container joins.
	Networks []Network
	// Warnings are about what was ignored, in the form "name:line: what; fix".
	Warnings []string

	warnings []Problem      // the same, for Check, which refuses some of them
	maxLoss  time.Duration  // see Replication
	features map[string]any // by key; OptionValue restores the type

	freshPaths []string // see IsFresh
}

// The sections that are the cluster's. The second is fleet's: in it, what is
// not understood is a warning, as it was there. See constraints.go for the exceptions.
const (
	clusterSection = "X-Cluster"
	fleetSection   = "X-Fleet"
)

func isClusterSection(name string) bool { return name == clusterSection || name == fleetSection }

// settleDefault is UpdateSettle= where a file has none.
const settleDefault = 10 * time.Second

// wordsMax is how many words a key may have in all its lines.
const wordsMax = 256

// priorityMax bounds Priority=, both ways.
const priorityMax = 1000

// Options reads the file's [X-Cluster] and [X-Fleet] sections for the unit n.
// Where n is a template, %i stands for an instance not yet known: the options
// are then only good for being checked. The error joins a *SyntaxError for
// each thing wrong.
func (f *File) Options(n Name) (Options, error) { return readOptions(f, n, optionKeys()) }

func readOptions(f *File, n Name, keys optionTable) (Options, error) {
	if !slices.ContainsFunc(f.headers, func(h header) bool { return isClusterSection(h.name) }) {
		return Options{UpdateSettle: settleDefault, Fencing: fencingDefault(n)}, nil // without allocating a reader
	}
	r := optionReader{file: f, unit: n, keys: keys}
	r.uses = r.usesRoom[:0]
	r.UpdateSettle, r.Fencing = settleDefault, fencingDefault(n)
	for _, a := range f.assignments {
		if len(r.errs) >= errorsMax {
			break
		}
		if isClusterSection(a.section) {
			r.fleet = a.section == fleetSection
			r.assign(a)
		}
	}
	r.replicate()
	r.finishRoutes()
	r.Requirements, r.Prefer = r.required.sorted(), r.preferred.sorted()
	r.combinations()
	if r.Global {
		r.Fencing = FencingNone // it belongs to each machine
	}
	if len(r.errs) > 0 {
		return Options{}, errors.Join(r.errs...)
	}
	return r.Options, nil
}

type optionReader struct {
	Options
	file  *File
	unit  Name
	fleet bool
	keys  optionTable
	uses  []keyUse
	errs  []error

	required, preferred requirements

	// Room for the usual file, so that it needs no further allocation.
	usesRoom  [6]keyUse
	textsRoom [4]string
}

// keyUse is what a file has assigned to a key since its last empty assignment.
type keyUse struct {
	key   string
	line  int // of the first assignment; 0: the key is not in force
	words int
}

// use returns the use of a key, which is valid until the next call.
func (r *optionReader) use(key string) *keyUse {
	i := slices.IndexFunc(r.uses, func(u keyUse) bool { return u.key == key })
	if i < 0 {
		i, r.uses = len(r.uses), append(r.uses, keyUse{key: key})
	}
	return &r.uses[i]
}

// line is where a key is first assigned; 0 if it is not in force.
func (r *optionReader) line(key string) int {
	for _, u := range r.uses {
		if u.key == key {
			return u.line
		}
	}
	return 0
}

func (r *optionReader) fail(line int, what, fix string) {
	r.errs = append(r.errs, &SyntaxError{r.file.name, line, what, fix})
}

// failUnlessStored refuses a line. In [X-Fleet] only Check does, because stored units may have the line.
func (r *optionReader) failUnlessStored(line int, what, fix string) {
	if !r.fleet {
		r.fail(line, what, fix)
		return
	}
	if len(r.warnings) < errorsMax {
		r.Warnings = append(r.Warnings, (&SyntaxError{r.file.name, line, what + ", which is ignored", fix}).Error())
		r.warnings = append(r.warnings, Problem{SyntaxError: SyntaxError{r.file.name, line, what, fix}})
	}
}

// failIfNew refuses a line in Check, and leaves a stored unit as it is.
func (r *optionReader) failIfNew(line int, what, fix string) {
	before := len(r.warnings)
	r.warn(line, what, fix)
	if len(r.warnings) > before {
		r.warnings[before].Warning = false
	}
}

func (r *optionReader) warn(line int, what, fix string) {
	if len(r.warnings) >= errorsMax {
		return
	}
	warning := SyntaxError{r.file.name, line, what, fix}
	r.Warnings = append(r.Warnings, warning.Error())
	r.warnings = append(r.warnings, Problem{SyntaxError: warning, Warning: true})
}

// unknownKey ignores a key of [X-Fleet] that resembles none of the cluster's, as fleet did.
func (r *optionReader) unknownKey(a assignment) {
	what := fmt.Sprintf("[%s] has no setting %s=", a.section, excerpt(a.key))
	if r.fleet && !r.keys.isMeant(a.key) {
		r.warn(a.Line, what+", which is ignored", "take it out, or see clusterctl help cluster-keys")
		return
	}
	r.failUnlessStored(a.Line, what, r.keys.advice(a.key))
}

// assign carries out one assignment. An empty one takes back those before it.
func (r *optionReader) assign(a assignment) {
	switch key := r.keys.find(canonical(a.key)); {
	case key == nil:
		if len(r.warnings) < errorsMax {
			r.unknownKey(a)
		}
	case a.Text == "":
		*r.use(key.Name) = keyUse{key: key.Name}
		key.reset(r)
	case key.Syntax&option.WholeValue != 0:
		key.parse(r, append(r.textsRoom[:0], a.Text), a)
	default:
		r.assignWords(key, a)
	}
}

func (r *optionReader) assignWords(key *optionKey, a assignment) {
	words, err := splitWords(a.Text, false)
	if err != nil {
		r.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "as described in systemd.syntax(7)")
		return
	}
	use := r.use(key.Name)
	use.line = cmp.Or(use.line, a.Line)
	if use.words += len(words); use.words > wordsMax {
		r.fail(a.Line, fmt.Sprintf("%s= has more than %d words", a.key, wordsMax), "use a pattern, or a metadata key of its own")
		return
	}
	if key.Syntax&option.OneWord != 0 && len(words) != 1 {
		r.fail(a.Line, fmt.Sprintf("%s= has %d words", a.key, len(words)), "give one")
		return
	}
	texts := r.textsRoom[:0]
	for _, w := range words {
		if key.Syntax&option.Literal == 0 {
			if w.text, err = r.expand(key, w.text); err != nil {
				r.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), specifierFix)
				continue
			}
		}
		texts = append(texts, w.text)
	}
	key.parse(r, texts, a)
}

// expand replaces the specifiers of a word. A template's word is wrong only if no instance could have it.
func (r *optionReader) expand(key *optionKey, word string) (string, error) {
	if key.valid != nil && r.unit.IsTemplate() && variesByInstance(word) {
		for _, instance := range []string{"1", "a.example", "192.0.2.1", "192.0.2.1-24"} {
			if text, err := r.unit.InstanceOf(instance).Expand(word); err == nil && key.valid(text) {
				return text, nil
			}
		}
	}
	return r.unit.Expand(word)
}

func (r *optionReader) machineMetadata(words []string, a assignment) {
	r.requirements(&r.required, words, a)
}

func (r *optionReader) prefer(words []string, a assignment) { r.requirements(&r.preferred, words, a) }

func (r *optionReader) requirements(to *requirements, words []string, a assignment) {
	if err := to.read(words, a.Line); err != nil {
		r.failUnlessStored(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "write it as "+requirementForms)
	}
}

func (r *optionReader) machineOf(text string, a assignment) {
	r.MachineOf = r.pattern(r.MachineOf, text, a)
}

func (r *optionReader) conflicts(text string, a assignment) {
	r.Conflicts = r.pattern(r.Conflicts, text, a)
}

func (r *optionReader) replaces(text string, a assignment) {
	r.Replaces = r.pattern(r.Replaces, text, a)
}

func (r *optionReader) spread(text string, _ assignment) {
	r.Spread = appendNew(r.Spread, text)
}

func (r *optionReader) priority(text string, a assignment) {
	n, err := strconv.Atoi(text)
	if err != nil || n < -priorityMax || n > priorityMax {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a priority", a.key, excerpt(text)), fmt.Sprintf("give a whole number from %d to %d", -priorityMax, priorityMax))
	}
	r.Priority = n
}

func (r *optionReader) request(text string, a assignment) {
	if err := r.Requests.request(text, a.Line); err != nil {
		r.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "use MemoryMax=, CPUQuota= and TasksMax= where the unit should be limited")
	}
}

func (r *optionReader) yesOrNo(text string, a assignment) bool {
	yes, ok := docker.ParseBool(text)
	if !ok {
		r.fail(a.Line, fmt.Sprintf("%s=%s is neither yes nor no", a.key, excerpt(text)), "write one of them")
	}
	return yes
}

func (r *optionReader) start(text string, a assignment) { r.Submitted = !r.yesOrNo(text, a) }

func (r *optionReader) mayExit(text string, a assignment) { r.MayExit = r.yesOrNo(text, a) }

func (r *optionReader) name(text string, a assignment) {
	switch {
	case !IsLabel(text):
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a name that others can look up", a.key, excerpt(text)), "write one word of lower-case letters, digits, - and _, such as db")
	case r.unit.Type() != "service":
		r.fail(a.Line, a.key+"= is for services, and this is "+string(r.unit), "take it out")
	}
	r.Name = text
}

// instancesMax bounds Instances=.
const instancesMax = 100_000

func (r *optionReader) instances(text string, a assignment) {
	n, err := strconv.Atoi(text)
	_, instance := r.unit.Template()
	switch {
	case err != nil || n < 0 || n > instancesMax:
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a number of instances", a.key, excerpt(text)), fmt.Sprintf("give a whole number from 0 to %d", instancesMax))
	case !instance && !r.unit.IsTemplate():
		r.fail(a.Line, a.key+"= is for templates, and this is "+string(r.unit), "name the file "+r.unit.Prefix()+"@."+r.unit.Type())
	}
	r.Instances = n
}

func (r *optionReader) updateSettle(text string, a assignment) {
	settle, ok := ParseSpan(text, time.Second)
	if !ok || settle > settleMax {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a valid settling time for an update", a.key, excerpt(text)), "write one such as 30s or 2min, up to a day; 0 for none")
		return
	}
	r.UpdateSettle = settle
}

// settleMax bounds UpdateSettle=.
const settleMax = 24 * time.Hour

func (r *optionReader) global(text string, a assignment) {
	value, ok := docker.ParseBool(text)
	switch {
	case !ok:
		r.fail(a.Line, fmt.Sprintf("%s=%s is neither yes nor no", a.key, excerpt(text)), "write yes or no")
	case value:
		r.Global = true
		r.use("Global").line = a.Line
	default:
		r.Global, *r.use("Global") = false, keyUse{key: "Global"}
	}
}

func (r *optionReader) machineID(text string, a assignment) {
	if strings.IndexFunc(text, notHostname) >= 0 {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not the id or host name of a machine", a.key, excerpt(text)), "take it from clusterctl list-machines --full")
		return
	}
	if r.MachineID != "" && r.MachineID != text {
		r.fail(a.Line, fmt.Sprintf("%s=%s contradicts MachineID=%s in line %d", a.key, excerpt(text), excerpt(r.MachineID), r.line("MachineID")), "keep one of them")
		return
	}
	r.MachineID = text
}

func notHostname(c rune) bool {
	return !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '.' || c == '_')
}

// after adds a unit that has to be active before this one comes.
func (r *optionReader) after(text string, a assignment) {
	name, err := ParseName(text)
	switch {
	case err != nil:
		r.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "name the unit that must be active first")
	case name == r.unit:
		r.fail(a.Line, fmt.Sprintf("%s= names the unit itself", a.key), "name another unit, or take it out")
	case name.IsTemplate() && !r.unit.IsTemplate():
		r.fail(a.Line, fmt.Sprintf("%s=%s is a template, which is never active", a.key, name), "name an instance, such as "+string(name.InstanceOf("1")))
	default:
		r.After = appendNew(r.After, string(name))
	}
}

// pattern adds a pattern of unit names. Without a special character it is a
// name, and gets its suffix as names do.
func (r *optionReader) pattern(list []string, text string, a assignment) []string {
	if !strings.ContainsAny(text, `*?[`) {
		name, err := ParseName(text)
		if err != nil {
			r.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "name a unit, or give a pattern such as web@*.service")
			return list
		}
		text = literal(string(name))
	}
	if _, err := path.Match(text, ""); err != nil {
		r.fail(a.Line, fmt.Sprintf("%s=%s is not a pattern", a.key, excerpt(text)), "close its bracket, as in web@[1-3].service")
		return list
	}
	return appendNew(list, text)
}

// literal is the pattern that means this name alone.
func literal(name string) string { return strings.ReplaceAll(name, `\`, `\\`) }

// exclusiveKeys are the pairs of keys that contradict each other.
var exclusiveKeys = [][2]string{
	{"MachineID", "MachineOf"}, {"MachineID", "Conflicts"}, {"MachineID", "Global"}, {"MachineID", "Replaces"}, {"MachineID", "Spread"}, {"MachineID", "Prefer"},
	{"Global", "MachineOf"}, {"Global", "Replaces"}, {"Global", "Spread"}, {"Global", "Prefer"},
	{"MachineOf", "Spread"}, {"Conflicts", "Replaces"}, {"Global", "MinAvailable"}, {"Global", "Fencing"},
	{"Global", "Copies"}, {"Global", "DataMax"}, {"Global", "DataFree"}, {"Global", "HostPath"}, {"Global", "Quorum"},
}

// combinations refuses settings that contradict each other.
func (r *optionReader) combinations() {
	for _, pair := range exclusiveKeys {
		if one, other := r.line(pair[0]), r.line(pair[1]); one != 0 && other != 0 {
			r.fail(one, fmt.Sprintf("%s= in line %d and %s= in line %d contradict each other", pair[0], one, pair[1], other), "take one of them out")
		}
	}
	if a, b, found := contradiction(r.Requirements); found {
		r.fail(a.Line, fmt.Sprintf("%s in line %d and %s in line %d contradict each other", a, a.Line, b, b.Line), "take one of them out")
	}
	for _, peer := range r.MachineOf {
		r.peer(peer)
	}
	if self := literal(string(r.unit)); slices.Contains(r.Replaces, self) {
		r.fail(r.line("Replaces"), "Replaces= names the unit itself", "name another unit, or take it out")
	}
	r.requestsWithinLimits()
	r.mayJoin()
	r.checkQuorum()
}

// peer refuses a MachineOf= that no machine can satisfy.
func (r *optionReader) peer(peer string) {
	if peer == literal(string(r.unit)) {
		r.fail(r.line("MachineOf"), "MachineOf= names the unit itself", "name another unit, or take it out")
	}
	for _, key := range []string{"Conflicts", "Replaces"} {
		patterns := r.Conflicts
		if key == "Replaces" {
			patterns = r.Replaces
		}
		for _, pattern := range patterns {
			if ok, _ := path.Match(pattern, peer); ok || pattern == peer {
				r.fail(r.line("MachineOf"), fmt.Sprintf("MachineOf= in line %d and %s=%s in line %d both mean %s", r.line("MachineOf"), key, pattern, r.line(key), peer), "take one of them out")
			}
		}
	}
}

// requestsWithinLimits refuses to ask for more than the unit may use.
func (r *optionReader) requestsWithinLimits() {
	if r.Requests == (Resources{}) {
		return
	}
	own := ownLimits(r.file, r.unit.Type())
	for _, pair := range []struct {
		what       string
		asks, owns Resource
	}{{"memory", r.Requests.Memory, own.Memory}, {"CPU", r.Requests.CPU, own.CPU}, {"tasks", r.Requests.Tasks, own.Tasks}} {
		if pair.asks.Amount > pair.owns.Amount && pair.owns.Amount > 0 {
			r.fail(pair.asks.Line, fmt.Sprintf("Requests= in line %d asks for more %s than %s= in line %d allows", pair.asks.Line, pair.what, pair.owns.From, pair.owns.Line), "take it out: the unit's own limit applies")
		}
	}
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// SetsUpdateSettle says that a file has its own value of UpdateSettle=.
func (f *File) SetsUpdateSettle() bool {
	for _, section := range []string{"X-Cluster", "X-Fleet"} {
		if v, _ := f.Last(section, "UpdateSettle"); v.Text != "" {
			return true
		}
	}
	return false
}

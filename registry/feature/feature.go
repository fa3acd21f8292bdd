package feature

import (
	"fmt"
	"iter"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// Number is a release: 4 is 0.4. It rises by one with each release.
type Number uint32

// Current is the number of this program.
const Current Number = 5

func (n Number) String() string { return fmt.Sprintf("0.%d", uint32(n)) }

// Lacks returns the features of s that a program of this number does not have.
func (n Number) Lacks(s Set) Set {
	if n >= Current {
		return 0
	}
	return s.where(func(r *Row) bool { return r.Since > n })
}

// Has says whether a program of this number has all features of s.
func (n Number) Has(s Set) bool { return n.Lacks(s) == 0 }

// Roles are the machines that must have a feature.
type Roles uint8

const (
	// Leader is the present leader. That suffices if the work can wait while an older machine leads,
	// or if a newer machine then takes the lead; see package protection.
	Leader Roles = 1 << iota
	// Control are all control machines, because each of them may lead.
	Control
	// Host is the machine that runs the unit, or at which the command is aimed.
	Host
	// Standby are the machines with further copies of the unit's volumes.
	Standby
	// Ingress are the living machines whose proxies serve the routes.
	Ingress
	// Everyone is each machine of the cluster.
	Everyone
)

// Row describes a feature.
type Row struct {
	// Name completes the sentence "m1 is too old for ...".
	Name  string
	Since Number
	Of    Roles
	// AskedBy says whether a unit's text asks for the feature; nil: no text does. All instances of a
	// template must get the same answer.
	AskedBy func(Unit) bool
	// Without tells the user what happens while a machine lacks the feature.
	Without string
}

// Set is a set of features, with one bit for each row from [Define].
type Set uint64

// All contains every feature.
const All = ^Set(0)

// Both lists are complete once the program's variables are initialized.
var (
	table []*Row // all rows
	rows  []*Row // the rows that have a bit in a Set
)

// describe adds a row that only status shows. No decision depends on it, so it takes no bit.
func describe(r Row) *Row {
	table = append(table, &r)
	return &r
}

// Define adds a row to the table. Only table.go and tests call it, to initialize a package variable.
func Define(r Row) Set {
	bit := Set(1) << len(rows)
	if bit == 0 || r.Since > Current {
		panic(fmt.Sprintf("feature %d, %s of %v: Set has no bit for it, or Current is too low", len(rows), r.Name, r.Since))
	}
	if r.AskedBy != nil && r.Since >= firstReported {
		r.Of |= Control // an older leader would place the unit anywhere
	}
	rows = append(rows, describe(r))
	return bit
}

// Rows yields each feature of s with its row, in the table's order. The caller must not change a row.
func (s Set) Rows() iter.Seq2[Set, *Row] {
	return func(yield func(Set, *Row) bool) {
		for i := 0; i < len(rows) && s>>i != 0; i++ {
			bit := Set(1) << i
			if s&bit != 0 && !yield(bit, rows[i]) {
				return
			}
		}
	}
}

func (s Set) where(holds func(*Row) bool) (found Set) {
	for bit, r := range s.Rows() {
		if holds(r) {
			found |= bit
		}
	}
	return found
}

// Of returns the features of s that a machine needs in any of the roles.
func (s Set) Of(roles Roles) Set {
	return s.where(func(r *Row) bool { return r.Of&roles != 0 })
}

// OfTexts returns the features of s that a unit's text can ask for.
func (s Set) OfTexts() Set {
	return s.where(func(r *Row) bool { return r.AskedBy != nil })
}

// Since returns the first number that has all features of s; 0 if s is empty.
func (s Set) Since() (n Number) {
	for _, r := range s.Rows() {
		n = max(n, r.Since)
	}
	return n
}

func (s Set) String() string {
	var names []string
	for _, r := range s.Rows() {
		names = append(names, r.Name)
	}
	return strings.Join(names, " and ")
}

// Unit is a unit's text, as the rows see it.
type Unit struct {
	Name    unit.Name
	File    *unit.File // as systemd gets it
	Options *unit.Options
}

// AskedBy returns the features that a unit asks for.
func AskedBy(u Unit) Set {
	return All.where(func(r *Row) bool { return r.AskedBy != nil && r.AskedBy(u) })
}

// AskedByText parses a text for [AskedBy]. An invalid text asks for nothing, because no machine gets it.
func AskedByText(name unit.Name, text []byte) Set {
	_, asked := read(name, text)
	return asked
}

// MayMove says whether a running unit may have to go to another machine when its text changes.
func MayMove(name unit.Name, before, after []byte) bool {
	oldOptions, oldAsked := read(name, before)
	newOptions, newAsked := read(name, after)
	needsMore := newAsked.Of(Host)&^oldAsked != 0 && oldOptions.Global == newOptions.Global
	return needsMore || oldOptions.MayMove(&newOptions)
}

func read(name unit.Name, text []byte) (unit.Options, Set) {
	loaded, err := container.Load(name, text)
	if err != nil {
		return unit.Options{}, 0
	}
	options, err := loaded.File.Options(name)
	if err != nil {
		return unit.Options{}, 0
	}
	options = bundle.WithArchitecture(options, text)
	return options, AskedBy(Unit{name, loaded.File, &options})
}

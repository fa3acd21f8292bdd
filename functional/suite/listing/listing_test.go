package listing

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

const imports = `import (
	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/pebble"
)
`

func TestRead(t *testing.T) {
	for _, tt := range []struct{ name, header, code, want string }{
		{"kinds of functions", "", "func TestMain() {}; func Testing() {}; func TestA() {}; func FuzzB() {}; func (x) TestC() {}", "TestA [] [] FuzzB [] []"},
		{"a need in a helper", "", `func TestA() { help() }; func help() { help(); needs.Program(t, "xz", "xz-utils") }`, "TestA [] [xz-utils]"},
		{"a need in another package", "", "func TestA() { pebble.Start() }", "TestA [bin/pebble] []"},
		{"a need of a constant", "", "//test:needs bin/old\nconst old = 1\nfunc TestA() { use(old) }", "TestA [bin/old] []"},
		{
			"only the methods of types in use", "",
			`func TestA() { x.run(); _ = a{} }; func (*a) run() { needs.Built(t, p, "a") }; func (b) run() { needs.Built(t, p, "b") }`,
			"TestA [a] []",
		},
		{"a subject", "", "func TestMain() { cluster.Main(m) }; func TestA() {}", "TestA [] [] turns"},
		{"a simulation", "", "func TestA() { story().Run(t) }; func story() seeds.Simulation {}", "TestA [] [] simulation"},
		{"a test with its own seed", "", "func TestA() { seeds.Simulation{}.Tell(t, 1) }", "TestA [] []"},
		{"a mark of the package", "//test:slow why\n", "func TestA() {}", "TestA [] [] slow"},
		{"a mark of a test", "", "//test:slow why\nfunc TestA() {}\nfunc TestB() {}", "TestA [] [] slow TestB [] []"},
		{"a test behind a tag", "//go:build machine\n\n//test:inside TestB\n", "func TestA() {}", "TestA [] []"},
		{"an unknown mark", "", "//test:long why\nfunc TestA() {}", "error: a/a_test.go:8:1: write //test:MARK"},
		{"a mark without a reason", "", "//test:slow\nfunc TestA() {}", "error: a/a_test.go:8:1: write //test:MARK"},
		{"a mark after a blank", "", "// test:slow why\nfunc TestA() {}", "error: a/a_test.go:8:1: write //test:MARK"},
		{"a stray mark", "", "//test:slow why\n\nfunc TestA() {}", "error: a/a_test.go:8:1: put the mark"},
		{"a promise without a lab", "", "//test:promise why\nfunc TestA() {}", "error: a TestA: the marks"},
	} {
		tests, err := Read(fstest.MapFS{
			"a/a_test.go":                    {Data: []byte(tt.header + "package a\n" + imports + tt.code)},
			"a/testdata/b_test.go":           {Data: []byte("no Go")},
			"functional/harness/pebble/p.go": {Data: []byte("package pebble\n" + imports + `func Start() { needs.Built(t, p, "bin/pebble") }`)},
		})
		if err != nil {
			if !strings.HasPrefix("error: "+err.Error(), tt.want) {
				t.Errorf("%s: %v, want %s", tt.name, err, tt.want)
			}
			continue
		}
		var words []string
		for _, test := range tests {
			words = append(words, test.Name, fmt.Sprint(test.Targets, test.DebianPackages))
			if test.IsSimulation {
				words = append(words, "simulation")
			}
			if test.TakesTurns {
				words = append(words, "turns")
			}
			if test.Has(Slow) {
				words = append(words, "slow")
			}
		}
		if got := strings.Join(words, " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

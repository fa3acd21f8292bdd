package convert

import "testing"

// These files have gone wrong in other implementations of Compose.
func TestKnownPitfalls(t *testing.T) {
	for _, c := range []struct{ keys, want string }{
		{"depends_on: [missing]", "refused | missing"},
		{"depends_on: [db]\n  db: {image: a, profiles: [other]}", "refused | db"},
		{"links: ['db:store']\n  db: {image: a}", "store"},
		{"depends_on: {db: {condition: service_started, restart: true}}\n  db: {image: a}", "no effect"},
		{"links: [x]; depends_on: {db: {condition: service_started, restart: true}}\n  db: {image: a}\n  x: {image: a}", "db keeps its address | !x keeps"},
	} {
		checkOutcome(t, c.keys, converted(t, webWith(c.keys)), c.want)
	}
}

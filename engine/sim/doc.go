// Package sim runs whole clusters, with everything that can go wrong, from one seed each.
//
// The engines, the agents and all that keeps them up to date are the real ones. The
// registry is in memory, each machine's service manager is a model of systemd, and time is
// the test's. All that these programs ask of the registry or of systemd waits for the
// simulation, which answers one question at a time, when and how the seed says: late,
// never, or with a crash in between. Nothing else happens until all of them wait again, so
// that a seed tells the same story each time. The exception is a tie between two goroutines
// of one program, which Go breaks at random: about one seed in a hundred has several stories.
//
// There is nothing here but tests. A failing one prints the line that runs its seed alone.
package sim

// Package golden keeps the wording of messages out of tests. Each package has one file,
// testdata/messages.golden, with the sentences that its tests expect. After a message is
// reworded, `make golden` rewrites these files, and the diff is reviewed.
//
// A test names a message with a pin: a name that is unique within the test, and then the data that
// the message must mention, such as units, flags and numbers.
//
//	if !errors.Is(err, ErrInUse) || !golden.Matches(t, err, "in-use web") {
//
// The flag -update accepts any wording, but not missing data. The kind of an error is for the test
// to assert, with errors.Is or api.IDOf. Package script does the same for scripts.
//
// Temporary directories, ports on loopback, hashes, times and durations are masked. Don't pin a
// message that depends on the host in another way, that a released program parses, or that
// is in a test which some hosts skip: -update drops the pins of tests that did not run, unless
// -run, -skip or -short selects tests.
package golden

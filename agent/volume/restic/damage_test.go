package restic

import "testing"

func TestDamageIsToldFromOtherFailures(t *testing.T) {
	for said, want := range map[string]bool{
		"ignoring error for /v/a: ciphertext verification failed\nFatal: There were 2 errors":               true,
		"ignoring error for /v/a: no space left on device\nFatal: There were 2 errors":                      false,
		"Load(<data/5b33532cd4>, 100044, 0) returned error, retrying after 552ms: ReadFull: unexpected EOF": false,
		"Fatal: config or key 5b33532c is damaged: ciphertext verification failed":                          false,
	} {
		if got := saysDamaged(said); got != want {
			t.Errorf("%q: damaged is %v", said, got)
		}
	}
}

func TestFailedRestoreNamesItsFirstError(t *testing.T) {
	got := new(Repository).cause("ignoring error for /v/a: no space left on device\nignoring error for /v/b: other\nFatal: There were 2 errors\n")
	if want := "There were 2 errors, the first for /v/a: no space left on device"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package engine

import "testing"

// An older clusterd would answer staging's db with production's.
func TestOldMachinesGetNoRenamedUnits(t *testing.T) {
	story(t, nil,
		step{given: "machine m1\nunit s-db.service launched AppliedAs=s",
			want: `put pending/s-db.service [applied-as m1] pin:too-old-for-as --as`},
		step{given: "machine m2 set-names", want: `put assignments/m2/s-db.service launched g1 + delete pending/s-db.service`})
}

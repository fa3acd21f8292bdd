package engine

import (
	"strings"
	"testing"
	"time"
)

// takenBack is the transaction that rolls units back for a reason.
func takenBack(why string, units ...string) string {
	for i, name := range units {
		units[i] = "put units/" + name + " g3 taken back: " + why
	}
	return strings.Join(units, " + ")
}

func TestVersionThatFitsNowhere(t *testing.T) {
	const db = `machine m1
		machine m2
		unit db.service launched g1 Nice=1
		assigned m1 db.service launched g1
		observed m1 db.service active g1`
	t.Run("stops no instance", func(t *testing.T) {
		story(t, nil,
			step{given: websOnThree},
			step{given: strings.ReplaceAll(another, "Nice=2", "MachineMetadata=disk=nvme")},
			step{},
			step{after: 2 * time.Second},
			step{after: 3 * time.Second, want: takenBack("web@1.service: it can't be placed: no machine fits: lacks disk=nvme (m1, m2, m3)", "web@1.service", "web@2.service", "web@3.service")},
			step{after: 3 * time.Second, want: `
				put assignments/m1/web@1.service launched g3
				put assignments/m2/web@2.service launched g3
				put assignments/m3/web@3.service launched g3`},
		)
	})
	t.Run("nor a single unit", func(t *testing.T) {
		story(t, nil,
			step{given: db},
			step{given: `unit db.service launched g2 MachineID=m9 was:Nice=1`},
			step{},
			step{after: 3 * time.Second, want: takenBack("db.service: it can't be placed: no machine fits: is not MachineID=m9 (m1, m2)", "db.service")},
			step{after: 3 * time.Second, want: `put assignments/m1/db.service launched g3`},
		)
	})
	t.Run("nor an unsettled version that had replaced it", func(t *testing.T) {
		story(t, nil,
			step{given: db},
			step{given: `unit db.service launched g2 MachineID=m9 was:MachineID=m9`},
			step{},
			step{after: 3 * time.Second, want: takenBack("db.service: it can't be placed: no machine fits: is not MachineID=m9 (m1, m2)", "db.service")},
			step{after: 3 * time.Second, want: `put pending/db.service [machine-id m1 m2] it goes on with its previous version: no machine fits: is not MachineID=m9 (m1, m2)`},
		)
	})
	t.Run("nor a global one", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit log.service launched g1 Global=yes
				assigned m1 log.service launched g1 global
				observed m1 log.service active g1`},
			step{given: `unit log.service launched g2 Global=yes MachineMetadata=disk=nvme was:Global=yes`},
			step{},
			step{after: 3 * time.Second, want: takenBack("log.service: it can't be placed: no machine fits: lacks disk=nvme (m1)", "log.service")},
			step{after: 3 * time.Second, want: `put assignments/m1/log.service launched g3`},
		)
	})
	t.Run("nor one whose only machine refuses it", func(t *testing.T) {
		story(t, nil,
			step{given: strings.Replace(db, "machine m2", "", 1)},
			step{given: `unit db.service launched g2 Nice=2 was:Nice=1`, want: `put assignments/m1/db.service launched g2`},
			step{given: `observed m1 db.service active g2 old reason=no-path(/srv/x)`},
			step{after: 3 * time.Second, want: takenBack("db.service: no-path(/srv/x)", "db.service")},
			step{after: 3 * time.Second, want: `put assignments/m1/db.service launched g3`},
		)
	})
	t.Run("nor one that runs because another requires it", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit db.service inactive g1 Nice=1
				unit app.service launched g1 Requires=db.service
				assigned m1 db.service loaded g1
				assigned m1 app.service launched g1
				observed m1 db.service active g1
				observed m1 app.service active g1`},
			step{given: `unit db.service inactive g2 MachineMetadata=disk=nvme`, want: `
				put pending/app.service [metadata m1] it should leave m1, but pin:lacks disk=nvme db.service
				put pending/db.service [metadata m1] it goes on with its previous version: pin:lacks-2 disk=nvme`},
			step{after: time.Minute},
		)
	})
	t.Run("nor a required job between its runs", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit dump.service inactive g1 Type=oneshot
				unit app.service launched g1 Requires=dump.service
				assigned m1 dump.service loaded g1
				assigned m1 app.service launched g1
				observed m1 dump.service inactive g1
				observed m1 app.service active g1`},
			step{given: `unit dump.service inactive g2 Type=oneshot MachineMetadata=disk=nvme`, want: `
				put pending/app.service [metadata m1] it should leave m1, but pin:lacks-3 disk=nvme dump.service
				put pending/dump.service [metadata m1] it goes on with its previous version: pin:lacks-4 disk=nvme`},
		)
	})
	t.Run("nor a job that is at work", func(t *testing.T) {
		story(t, nil,
			step{given: `machine m1
				unit job.service launched g1 Type=oneshot
				assigned m1 job.service launched g1
				observed m1 job.service activating g1`},
			step{given: `unit job.service launched g2 Type=oneshot Nice=2 MachineMetadata=disk=nvme was:Type=oneshot`},
			step{},
			step{after: 3 * time.Second, want: takenBack("job.service: it can't be placed: no machine fits: lacks disk=nvme (m1)", "job.service")},
			step{after: 3 * time.Second, want: `put assignments/m1/job.service launched g3`},
		)
	})
	t.Run("nor when nothing else about the instances changes", func(t *testing.T) {
		story(t, nil,
			step{given: strings.ReplaceAll(websOnThree, "Nice=1", "Priority=1")},
			step{given: strings.NewReplacer("Nice=2", "MachineMetadata=disk=nvme", "Nice=1", "Priority=1").Replace(another)},
			step{},
			step{after: 3 * time.Second, want: takenBack("web@1.service: it can't be placed: no machine fits: lacks disk=nvme (m1, m2, m3)", "web@1.service", "web@2.service", "web@3.service")},
		)
	})
	t.Run("goes ahead when a machine comes to fit in time", func(t *testing.T) {
		story(t, nil,
			step{given: db},
			step{given: `unit db.service launched g2 MachineMetadata=disk=nvme was:Nice=1`},
			step{},
			step{after: time.Second, given: `machine m3 disk=nvme`, want: `put assignments/m3/db.service launched g2 + put assignments/m1/db.service gone g2`},
			step{after: 5 * time.Second},
		)
	})
	t.Run("waits for a unit that is still stopping", func(t *testing.T) {
		story(t, nil,
			step{given: db + `
				unit old.service inactive g2 Nice=1
				assigned m2 old.service gone g2`},
			step{given: `unit db.service launched g2 MachineMetadata=hostname=m2 Conflicts=old.service was:Nice=1`},
			step{},
			step{after: time.Minute},
			step{after: time.Minute, given: `observed m2 old.service inactive gone g2`, want: `delete assignments/m2/old.service + delete observed/m2/old.service`},
			step{after: time.Minute, want: `put assignments/m2/db.service launched g2 + put assignments/m1/db.service gone g2`},
		)
	})
}

func TestInstanceWithoutMachineCountsAsMissing(t *testing.T) {
	const rules = "MinAvailable=2 Conflicts=web@*.service"
	story(t, nil,
		step{given: `machine m1
			machine m2
			unit web@1.service launched g1 ` + rules + `
			unit web@2.service launched g1 ` + rules + `
			unit web@3.service launched g1 ` + rules + `
			assigned m1 web@1.service launched g1
			assigned m2 web@2.service launched g1
			observed m1 web@1.service active g1
			observed m2 web@2.service active g1`, want: `put pending/web@3.service [conflicts m1; conflicts m2] pin:conflict web@1.service web@2.service`},
		step{given: strings.ReplaceAll(another, "Nice=2", "Nice=2 "+rules), want: `put pending/web@3.service [conflicts m1; conflicts m2] pin:conflict web@1.service web@2.service`},
		step{after: time.Minute},
	)
}

func TestJobThatNeverSucceededIsNotFinished(t *testing.T) {
	story(t, nil,
		step{given: `machine m1
			unit job.service launched g2 Type=oneshot Nice=2 was:Type=oneshot
			assigned m1 job.service launched g2
			observed m1 job.service failed g2 reason=exit-code result=exit-code`,
			want: `put units/job.service failed: pin:never-succeeded exit-code g3 job.service`},
	)
}

// A change of [X-Cluster] alone restarts nothing, but the instances that have to move do so in turn.
func TestInstancesMoveInTurn(t *testing.T) {
	story(t, nil,
		step{given: strings.NewReplacer("Nice=1", "Priority=1", "machine m1", "machine m1 disk=ssd", "m1 web@1.service active g1", "m1 web@1.service active g1 restarts=2").Replace(websOnThree)},
		step{given: strings.NewReplacer("Nice=2", "MachineMetadata=disk=ssd", "Nice=1", "Priority=1").Replace(another), want: `put assignments/m1/web@1.service launched g2`},
		step{given: `observed m1 web@1.service active g2 old restarts=2`, want: `put assignments/m1/web@2.service launched g2 + put assignments/m2/web@2.service gone g2`},
		step{after: time.Second, given: `observed m1 web@2.service active g2`,
			want: `put assignments/m1/web@2.service launched g2`},
		step{after: 11 * time.Second, want: `put assignments/m1/web@3.service launched g2 + put assignments/m3/web@3.service gone g2`},
	)
}

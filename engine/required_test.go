package engine

import "testing"

// Units that systemd can only run together go to one machine together, in
// whatever order they are submitted.
func TestRequired(t *testing.T) {
	const three = "machine m1\nmachine m2\nmachine m3\n"
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"both at once", []step{{
			given: three + `unit other.service launched
				unit db.service launched
				unit web.service launched Requires=db.service`,
			want: `put assignments/m1/db.service launched g1
				put assignments/m2/other.service launched g1
				put assignments/m1/web.service launched g1`,
		}}},
		{"the required one is only submitted: it is loaded", []step{{
			given: three + `unit db.service inactive
				unit web.service launched Requires=db.service`,
			want: `put assignments/m1/db.service loaded g1
				put assignments/m1/web.service launched g1`,
		}}},
		{"a timer finds its service", []step{{
			given: three + `unit a.service inactive
				unit a.timer launched`,
			want: `put assignments/m1/a.service loaded g1
				put assignments/m1/a.timer launched g1`,
		}}},
		{"and so does what that requires, named before or after", []step{{
			given: three + `unit a.service inactive
				unit c.service inactive Requires=a.service
				unit b.service launched Requires=c.service`,
			want: `put assignments/m1/a.service loaded g1
				put assignments/m1/b.service launched g1
				put assignments/m1/c.service loaded g1`,
		}}},
		{"one after the other", []step{{
			given: three + `unit other.service launched
				unit db.service launched`,
			want: `put assignments/m1/db.service launched g1
				put assignments/m2/other.service launched g1`,
		}, {
			given: `unit web.service launched Requires=db.service`,
			want:  `put assignments/m1/web.service launched g1`,
		}}},
		{"once nobody requires it, it goes", []step{{
			given: three + `unit a.service inactive Requires=a.timer
				unit a.timer launched`,
			want: `put assignments/m1/a.service loaded g1
				put assignments/m1/a.timer launched g1`,
		}, {
			given: `unit a.timer inactive g2`,
			want: `put assignments/m1/a.service gone g1
				put assignments/m1/a.timer gone g2`,
		}}},
		{"split, those that don't run go to the one that does", []step{{
			given: three + `unit db.service launched
				unit web.service launched Requires=db.service
				assigned m1 web.service launched
				observed m1 web.service failed
				assigned m2 db.service launched
				observed m2 db.service active`,
			want: `put assignments/m2/web.service launched g1 + put assignments/m1/web.service gone g1`,
		}}},
		{"they leave a drained machine together", []step{{
			given: `machine m1 drained
				machine m2
				machine m3
				unit db.service launched
				unit web.service launched Requires=db.service
				assigned m1 web.service launched
				observed m1 web.service active
				assigned m1 db.service launched
				observed m1 db.service active`,
			want: `put assignments/m2/db.service launched g1 + put assignments/m1/db.service gone g1
				put assignments/m2/web.service launched g1 + put assignments/m1/web.service gone g1`,
		}}},
		{"a machine must suit both", []step{{
			given: `machine m1 region=eu
				machine m2 disk=ssd
				machine m3 region=eu disk=ssd
				unit db.service launched MachineMetadata=disk=ssd
				unit web.service launched Requires=db.service MachineMetadata=region=eu`,
			want: `put assignments/m3/db.service launched g1
				put assignments/m3/web.service launched g1`,
		}}},
		{"none does", []step{{
			given: `machine m1 region=eu
				machine m2 disk=ssd
				unit db.service launched MachineMetadata=disk=ssd
				unit web.service launched Requires=db.service MachineMetadata=region=eu`,
			want: `put pending/db.service [metadata m1; metadata m2] pin:lacks disk=ssd region=eu web.service
				put pending/web.service [metadata m2; metadata m1] pin:lacks-2 region=eu disk=ssd db.service`,
		}}},
		{"one that runs isn't moved for another's sake", []step{{
			given: `machine m1 region=eu
				machine m2
				unit db.service launched
				unit web.service launched Requires=db.service MachineMetadata=region=eu
				assigned m2 db.service launched
				observed m2 db.service active`,
			want: `put pending/web.service [metadata m2; together m1] pin:lacks-together region=eu db.service`,
		}}},
		{"what neither the cluster nor any machine has is waited for", []step{{
			given: `machine m1
				machine m2
				unit web.service launched Requires=db.service
				assigned m1 web.service launched
				observed m1 web.service inactive reason=missing(db.service)`,
			want: `put assignments/m2/web.service launched g1 + put assignments/m1/web.service gone g1`,
		}, {
			given: `observed m1 web.service inactive gone
				observed m2 web.service inactive reason=missing(db.service)`,
			want: `put assignments/m2/web.service gone g1 + put pending/web.service [missing m1 m2] pin:required-missing db.service submit
				delete assignments/m1/web.service + delete observed/m1/web.service`,
		}, {
			given: `observed m2 web.service inactive gone`,
			want:  `delete assignments/m2/web.service + delete observed/m2/web.service`,
		}, {
			given: `unit db.service inactive`,
			want: `put assignments/m1/db.service loaded g1
				put assignments/m1/web.service launched g1 + delete pending/web.service`,
		}}},
		{"a machine that may have got it since is asked again", []step{{
			given: `machine m1
				unit web.service launched Requires=db.service
				assigned m1 web.service launched
				observed m1 web.service inactive reason=missing(db.service)`,
			want: `put assignments/m1/web.service gone g1 + put pending/web.service [missing m1] pin:required-missing-2 db.service submit`,
		}, {
			given: `unit web.service launched Requires=db.service g2`,
			want:  `put assignments/m1/web.service launched g2 + delete pending/web.service`,
		}}},
		{"one on each machine has what it requires there, too", []step{{
			given: `machine m1
				machine m2
				unit a.service inactive
				unit a.timer launched Global=yes`,
			want: `put assignments/m1/a.service loaded g1
				put assignments/m2/a.service loaded g1
				put assignments/m1/a.timer launched g1
				put assignments/m2/a.timer launched g1`,
		}, {
			given: `machine m3`,
			want: `put assignments/m3/a.service loaded g1
				put assignments/m3/a.timer launched g1`,
		}, {
			given: `unit a.timer launched g2`,
			want: `put assignments/m1/a.service loaded g1 + put assignments/m2/a.service gone g1
				put assignments/m3/a.service gone g1
				put assignments/m1/a.timer launched g2 + put assignments/m2/a.timer gone g2
				put assignments/m3/a.timer gone g2`,
		}}},
		{"but is only where that is, if it is to run once", []step{{
			given: `machine m1
				machine m2
				unit db.service launched
				unit all.service launched Requires=db.service Global=yes`,
			want: `put assignments/m1/all.service launched g1
				put assignments/m1/db.service launched g1`,
		}, {
			given: `drain m1`,
			want: `put assignments/m2/all.service launched g1 + put assignments/m1/all.service gone g1
				put assignments/m2/db.service launched g1 + put assignments/m1/db.service gone g1`,
		}}},
		{"one that requires what is on each machine goes where that can be", []step{{
			given: `machine m1
				machine m2 disk=ssd
				unit z.service launched Global=yes MachineMetadata=disk=ssd
				unit a.service launched Requires=z.service`,
			want: `put assignments/m2/a.service launched g1
				put assignments/m2/z.service launched g1`,
		}}},
		{"an instance is made of its template", []step{{
			given: `machine m1
				unit job@.service inactive
				unit job@1.timer launched`,
			want: `put units/job@1.service`,
		}, {
			want: `put assignments/m1/job@1.service loaded g1
				put assignments/m1/job@1.timer launched g1`,
		}}},
		{"also when the template comes later", []step{{
			given: `machine m1
				unit web.service launched Requires=job@1.service`,
			want: `put assignments/m1/web.service launched g1`,
		}, {
			given: `unit job@.service inactive`,
			want:  `put units/job@1.service`,
		}, {
			want: `put assignments/m1/job@1.service loaded g1`,
		}}},
		{"instances have each their own", []step{{
			given: three + `unit db@1.service launched
				unit db@2.service launched
				unit web@1.service launched Requires=db@%i.service
				unit web@2.service launched Requires=db@%i.service`,
			want: `put assignments/m1/db@1.service launched g1
				put assignments/m2/db@2.service launched g1
				put assignments/m1/web@1.service launched g1
				put assignments/m2/web@2.service launched g1`,
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { story(t, nil, tt.steps...) })
	}
}

// [X-Cluster] After= is order across machines.
func TestAfter(t *testing.T) {
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"a unit comes once the other is active", []step{{
			given: `machine m1
				machine m2
				unit db.service launched
				unit web.service launched After=db.service`,
			want: `put assignments/m1/db.service launched g1
				put pending/web.service [after m1 m2] pin:after-inactive db.service`,
		}, {
			given: `observed m1 db.service activating`,
		}, {
			given: `observed m1 db.service active health=starting`,
		}, {
			given: `observed m1 db.service active health=healthy`,
			want:  `put assignments/m2/web.service launched g1 + delete pending/web.service`,
		}, {
			given: `observed m1 db.service failed`, // what runs stays
		}}},
		{"a job is done once it has ended well", []step{{
			given: `machine m1
				unit job.service launched
				unit web.service launched After=job.service
				assigned m1 job.service launched
				observed m1 job.service inactive`,
			want: `put assignments/m1/web.service launched g1`,
		}}},
		{"one that isn't there is named", []step{{
			given: `machine m1
				unit web.service launched After=db.service`,
			want: `put pending/web.service [after m1] pin:after-unknown db.service start`,
		}, {
			given: `unit db.service inactive`,
			want:  `put pending/web.service [after m1] pin:after-stopped db.service start`,
		}}},
		{"a circle is named", []step{{
			given: `machine m1
				unit a.service launched After=b.service
				unit b.service launched After=a.service`,
			want: `put pending/a.service [after m1] pin:cycle After= b.service
				put pending/b.service [after m1] pin:cycle-2 After= a.service`,
		}}},
		{"a drain needs no order", []step{{
			given: `machine m1 drained
				machine m2
				unit db.service inactive
				unit web.service launched After=db.service
				assigned m1 web.service launched
				observed m1 web.service active`,
			want: `put assignments/m2/web.service launched g1 + put assignments/m1/web.service gone g1`,
		}}},
		{"of a group that one waits whose turn it isn't, and those that require it", []step{{
			given: `machine m1
				machine m2
				unit db.service launched
				unit web.service launched Requires=db.service After=mail.service
				unit proxy.service launched Requires=web.service
				unit mail.service launched After=db.service`,
			want: `put assignments/m1/db.service launched g1
				put pending/mail.service [after m1 m2] pin:after-inactive-2 db.service
				put pending/proxy.service [after m1 m2] pin:after-inactive-3 mail.service
				put pending/web.service [after m1 m2] pin:after-inactive-4 mail.service`,
		}, {
			given: `observed m1 db.service active`,
			want:  `put assignments/m2/mail.service launched g1 + delete pending/mail.service`,
		}, {
			given: `observed m2 mail.service active`,
			want: `put assignments/m1/proxy.service launched g1 + delete pending/proxy.service
				put assignments/m1/web.service launched g1 + delete pending/web.service`,
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { story(t, nil, tt.steps...) })
	}
}

// Nobody would check such an instance against the set's confinement.
func TestNoInstancesInDeployersSets(t *testing.T) {
	const web = "put assignments/m1/web.service launched g1"
	for _, tt := range []struct{ name, given, want string }{
		{"for its unit", "unit part@.service inactive\n unit web.service launched set:shop Requires=part@x.service", web},
		{"from its template", "unit part@.service inactive set:shop\n unit web.service launched Requires=part@x.service", web},
		{"from its template, as a handler", "unit part@.service inactive set:shop\n unit web.service launched OnFailure=part@x.service", web},
		{"for an instance without a set", "unit part@.service inactive\n unit web@.service inactive set:shop\n unit web@1.service launched Requires=part@x.service",
			"put assignments/m1/web@1.service launched g1"},
		{"for its handler", `unit part@.service inactive
			unit alert.service inactive set:shop Requires=part@x.service
			unit web.service launched set:shop OnFailure=alert.service`, "put assignments/m1/alert.service loaded g1\n" + web},
		{"no update of a handler", `unit part@.service inactive set:shop Nice=3 was:Nice=2
			unit part@x.service inactive Nice=2
			unit web.service launched OnFailure=part@x.service`, "put assignments/m1/part@x.service loaded g1\n" + web},
		{"but an operator's handler", "unit part@.service inactive\n unit web.service launched set:shop OnFailure=part@x.service", "put units/part@x.service"},
		{"and in other sets", "unit part@.service inactive set:blog\n unit web.service launched set:blog Requires=part@x.service", "put units/part@x.service"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			story(t, nil, step{given: "machine m1\n deployed shop\n" + tt.given, want: tt.want})
		})
	}
}

package placement

import "testing"

func TestPins(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "a prefix that fits one machine",
			given: `machine abc1
				machine abd2
				unit a.service pinned abd`,
			want: "a.service on abd2",
		},
		{
			name: "a prefix that fits two",
			given: `machine abc1
				machine abd2
				unit a.service pinned ab`,
			want: "a.service [machine-id abc1 abd2] pin:ambiguous-id MachineID=ab",
		},
		{
			name: "a prefix that became ambiguous moves nothing",
			given: `machine abc1
				machine abd2
				unit a.service on abd2 pinned ab`,
			want: "",
		},
		{
			name: "a host name goes before a prefix",
			given: `machine ab
				machine abc
				unit a.service pinned ab`,
			want: "a.service on ab",
		},
		{
			name: "a machine that isn't there",
			given: `machine m1
				unit a.service pinned m7`,
			want: "a.service [machine-id m1] no machine fits: is not MachineID=m7 (m1)",
		},
	})
}

func TestMetadata(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "values of a key are alternatives, keys are not",
			given: `machine m1 region=eu
				machine m2 region=us disk=ssd
				unit a.service needs region=eu needs region=us needs disk=ssd`,
			want: "a.service on m2",
		},
		{
			name: "the host name is metadata",
			given: `machine m1
				machine m2
				unit a@m2.service needs hostname=m2`,
			want: "a@m2.service on m2",
		},
		{
			name: "each machine's reason is given",
			given: `machine m1 region=us
				machine m2 region=eu cordoned
				unit a.service needs region=eu`,
			want: "a.service [cordon m2; metadata m1] pin:cordoned-lacks region=eu",
		},
		{
			name: "operators",
			given: `machine m1 disk=100 region=eu
				machine m2 disk=500 region=us
				machine m3 disk=500
				unit a.service needs disk>200 needs region!=us`,
			want: "a.service on m3",
		},
		{
			name: "an operator's reason",
			given: `machine m1 disk=100
				machine m2 region=us
				unit a.service needs disk>200 needs region!=us`,
			want: "a.service [metadata m1 m2; metadata m2] pin:lacks-has disk>200 region=us",
		},
		{
			name: "metadata that changed moves what no longer fits",
			given: `machine m1 region=us
				machine m2 region=eu
				unit a.service on m1 needs region=eu`,
			want: "a.service off m1, on m2",
		},
	})
}

func TestConflicts(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "five on three machines",
			given: `machine m1
				machine m2
				machine m3
				unit c@1.service conflicts c@*.service
				unit c@2.service conflicts c@*.service
				unit c@3.service conflicts c@*.service
				unit c@4.service conflicts c@*.service
				unit c@5.service conflicts c@*.service`,
			want: "c@1.service on m1\nc@2.service on m2\nc@3.service on m3\n" +
				"c@4.service [conflicts m1; conflicts m2; conflicts m3] pin:conflict c@1.service c@2.service c@3.service\n" +
				"c@5.service [conflicts m1; conflicts m2; conflicts m3] pin:conflict-2 c@1.service c@2.service c@3.service",
		},
		{
			name: "one way binds both",
			given: `machine m1
				unit a.service on m1 conflicts hello.service
				unit hello.service`,
			want: "hello.service [conflicts m1] pin:conflict-3 a.service",
		},
		{
			name: "a unit on its way out may still run",
			given: `machine m1
				unit a.service leaving m1 unwanted conflicts hello.service
				unit hello.service`,
			want: "hello.service [conflicts m1] pin:stopping-conflict a.service",
		},
		{
			name: "what is on its way out pushes nothing away",
			given: `machine m1
				unit a.service leaving m1 unwanted conflicts hello.service
				unit hello.service on m1`,
			want: "",
		},
		{
			name: "of two that came into conflict the changed one moves",
			given: `machine m1
				machine m2
				unit a.service on m1 changed conflicts hello.service
				unit hello.service on m1`,
			want: "a.service off m1, on m2",
		},
		{
			name: "of two that came into conflict the younger one moves",
			given: `machine m1
				machine m2
				unit b.service on m1
				unit a.service on m1 conflicts b.service`,
			want: "a.service off m1, on m2",
		},
	})
}

func TestOnlyTheLostMachinesUnitMoves(t *testing.T) {
	run(t, []struct{ name, given, want string }{{
		name: "three in conflict on four machines",
		given: `machine m1
			machine m2 lost
			machine m3
			machine m4
			unit c@1.service on m1 conflicts c@*.service
			unit c@2.service on m2 conflicts c@*.service
			unit c@3.service on m3 conflicts c@*.service`,
		want: "c@2.service off m2, on m4",
	}})
}

func TestMachineOf(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "a pair is placed together, whichever is first by name",
			given: `machine m1
				machine m2
				unit filler.service on m1
				unit a.service with b.service
				unit b.service`,
			want: "b.service on m2\na.service on m2",
		},
		{
			name: "a pair moves together",
			given: `machine m1 lost
				machine m2
				unit a.service on m1 with b.service
				unit b.service on m1`,
			want: "b.service off m1, on m2\na.service off m1, on m2",
		},
		{
			name: "a unit follows one that moved",
			given: `machine m1
				machine m2
				unit a.service on m1 with b.service
				unit b.service on m2`,
			want: "a.service off m1, on m2",
		},
		{
			name: "a unit without its peer waits",
			given: `machine m1
				unit a.service with b.service`,
			want: "a.service [machine-of m1] pin:peer-not-placed b.service",
		},
		{
			name: "a peer that left moves nothing",
			given: `machine m1
				unit a.service on m1 with b.service`,
			want: "",
		},
		{
			name: "a peer goes where its follower fits, too",
			given: `machine m1
				machine m2 disk=ssd
				unit filler.service on m2
				unit a.service with b.service needs disk=ssd
				unit b.service`,
			want: "b.service on m2\na.service on m2",
		},
		{
			name: "a circle is placed together",
			given: `machine m1
				machine m2
				unit a.service with b.service
				unit b.service with a.service`,
			want: "b.service on m1\na.service on m1",
		},
		{
			name: "a pattern is any that matches",
			given: `machine m1
				machine m2
				unit a.service with db@*.service
				unit db@1.service on m2`,
			want: "a.service on m2",
		},
		{
			name: "a follower that may not follow says why",
			given: `machine m1
				machine m2 cordoned
				unit a.service with b.service
				unit b.service on m2`,
			want: "a.service [cordon m2; machine-of m1] pin:cordoned-peer-elsewhere b.service",
		},
	})
}

func TestGlobals(t *testing.T) {
	run(t, []struct{ name, given, want string }{
		{
			name: "on each machine that fits",
			given: `machine m1 region=eu
				machine m2
				machine m3 region=eu
				unit g.service global needs region=eu`,
			want: "g.service on m1, on m3",
		},
		{
			name: "silent and dead machines keep theirs, but get none",
			given: `machine m1 held
				machine m2 lost
				machine m3 lost
				unit g.service global on m1 on m2`,
			want: "g.service on m1, on m2",
		},
		{
			name: "it leaves a machine that no longer fits",
			given: `machine m1 region=us
				machine m2 region=eu
				unit g.service global on m1 on m2 needs region=eu`,
			want: "g.service off m1, on m2",
		},
		{
			name: "of two in conflict the first stays",
			given: `machine m1
				machine m2
				unit g.service global on m1 on m2
				unit h.service global conflicts g.service`,
			want: "g.service on m1, on m2\nh.service [conflicts m1 m2] pin:conflict g.service",
		},
	})
}

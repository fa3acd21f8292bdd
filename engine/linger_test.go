package engine

import "testing"

func TestAUnitThatStartsFirstLingers(t *testing.T) {
	const (
		machines = "machine m1\nmachine m2\n"
		running  = "\nassigned m1 a.service launched\nobserved m1 a.service active"
		begin    = machines + "unit a.service launched UpdateOrder=start-first" + running
		stops    = "put assignments/m1/a.service gone g1"
	)
	drain := step{given: "drain m1", want: "put assignments/m2/a.service launched g1 + put assignments/m1/a.service launched g1 lingers"}
	for name, steps := range map[string][]step{
		"until its new copy is healthy": {drain,
			{given: "observed m2 a.service activating"},
			{given: "observed m2 a.service active health=starting"},
			{given: "observed m2 a.service active health=healthy", want: stops},
			{given: "observed m1 a.service inactive gone", want: "delete assignments/m1/a.service + delete observed/m1/a.service"}},
		"while its new copy fails": {drain, {given: "observed m2 a.service failed result=exit-code"}},
		"until it fails itself":    {drain, {given: "observed m1 a.service active health=unhealthy", want: stops}},
		"until its machine dies":   {drain, {given: "dies m1", want: stops}},
		"until it is stopped": {drain, {given: "unit a.service inactive g2 UpdateOrder=start-first",
			want: "put assignments/m2/a.service gone g2\nput assignments/m1/a.service gone g2"}},
		"and stays if its new machine shuts down": {drain, {given: "restore m1\nshutdown m2",
			want: "put assignments/m1/a.service launched g1 + delete assignments/m2/a.service"}},
		"but not if it doesn't serve": {{given: "observed m1 a.service failed"},
			{given: "drain m1", want: "put assignments/m2/a.service launched g1 + " + stops}},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, append([]step{{given: begin}}, steps...)...) })
	}
	t.Run("but not with a required unit that stops first", func(t *testing.T) {
		story(t, nil,
			step{given: machines + "unit b.service launched UpdateOrder=stop-first\nassigned m1 b.service launched\nobserved m1 b.service active\n" +
				"unit a.service launched UpdateOrder=start-first Requires=b.service" + running},
			step{given: drain.given, want: "put assignments/m2/a.service launched g1 + " + stops + "\nput assignments/m2/b.service launched g1 + put assignments/m1/b.service gone g1"})
	})
	t.Run("with a unit that it requires", func(t *testing.T) {
		story(t, nil,
			step{given: machines + "unit b.service launched\nassigned m1 b.service launched\nobserved m1 b.service active\n" +
				"unit a.service launched UpdateOrder=start-first Requires=b.service" + running},
			step{given: drain.given, want: drain.want + "\nput assignments/m2/b.service launched g1 + put assignments/m1/b.service launched g1 lingers"},
			step{given: "observed m2 b.service active"},
			step{given: "observed m2 a.service active", want: stops + "\nput assignments/m1/b.service gone g1"})
	})
}

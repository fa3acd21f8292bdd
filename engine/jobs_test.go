package engine

import "testing"

// TestFinishedJobIsOnlyLoaded follows a job from its run to other machines.
func TestFinishedJobIsOnlyLoaded(t *testing.T) {
	const job = "Type=oneshot"
	const running = "unit a.service launched " + job + "\n assigned m1 a.service launched\n observed m1 a.service activating"
	tests := []struct {
		name  string
		steps []step
	}{
		{
			name: "one that succeeded is loaded from then on, wherever it goes",
			steps: []step{
				{given: "machine m1\n machine m2 cordoned\n unit a.service launched g3 " + job, want: "put assignments/m1/a.service launched g3"},
				{given: "observed m1 a.service inactive g3", want: "put units/a.service finished + put assignments/m1/a.service loaded g3"},
				{},
				{given: "restore m2\n drain m1", want: "put assignments/m2/a.service loaded g3 + put assignments/m1/a.service gone g3"},
			},
		},
		{
			name: "what its machine told before it died counts",
			steps: []step{
				{given: "machine m1\n unit a.service launched " + job + "\n assigned m1 a.service launched\n observed m1 a.service inactive\n dies m1\n machine m2\n machine m3\n machine m4",
					want: "put units/a.service finished + put assignments/m1/a.service loaded g1"},
				{after: 3600e9, want: "put assignments/m2/a.service loaded g1 + delete assignments/m1/a.service"},
			},
		},
		{
			name: "one that failed isn't run again either",
			steps: []step{
				{given: "machine m1\n unit a.service launched " + job + "\n assigned m1 a.service launched\n observed m1 a.service failed reason=exit-code",
					want: "put units/a.service failed: exit-code + put assignments/m1/a.service loaded g1"},
			},
		},
		{
			name: "unless systemd does so itself",
			steps: []step{
				{given: "machine m1\n unit a.service launched Restart=on-failure " + job + "\n assigned m1 a.service launched\n observed m1 a.service failed reason=exit-code"},
			},
		},
		{
			name: "one that was cut off with its machine runs elsewhere",
			steps: []step{
				{given: "machine m1\n unit a.service launched " + job + "\n assigned m1 a.service launched\n observed m1 a.service activating\n shutdown m1\n machine m2\n machine m3",
					want: "put assignments/m2/a.service launched g1 + delete assignments/m1/a.service"},
			},
		},
		{
			name: "a drain waits for its run",
			steps: []step{
				{given: "machine m1 drained\n machine m2\n" + running,
					want: "put pending/a.service [min-available m1] it should leave m1, but the run of a.service has not ended yet"},
				{given: "observed m1 a.service inactive",
					want: "put units/a.service finished + put assignments/m1/a.service loaded g1"},
			},
		},
		{
			name: "after the drain's deadline, it runs elsewhere once it is over there",
			steps: []step{
				{given: "machine m1 drained overdue\n machine m2\n" + running,
					want: "put assignments/m1/a.service gone g1"},
				{},
				{given: "observed m1 a.service inactive gone result=", want: "delete assignments/m1/a.service + delete observed/m1/a.service"},
				{want: "put assignments/m2/a.service launched g1"},
			},
		},
		{
			name: "unless it succeeded meanwhile",
			steps: []step{
				{given: "machine m1 drained overdue\n machine m2\n" + running,
					want: "put assignments/m1/a.service gone g1"},
				{given: "observed m1 a.service inactive gone", want: "put units/a.service finished"},
				{want: "put assignments/m2/a.service loaded g1\n delete assignments/m1/a.service + delete observed/m1/a.service"},
			},
		},
		{
			name: "a state of the machine is made again",
			steps: []step{
				{given: "machine m1\n unit a.service launched RemainAfterExit=yes " + job + "\n assigned m1 a.service launched\n observed m1 a.service active\n shutdown m1\n machine m2\n machine m3",
					want: "put assignments/m2/a.service launched g1 + delete assignments/m1/a.service"},
			},
		},
		{
			name: "on each machine it runs once",
			steps: []step{
				{given: "machine m1\n machine m2\n unit a.service launched Global=yes " + job + "\n assigned m1 a.service launched global\n observed m1 a.service inactive",
					want: "put assignments/m1/a.service loaded g1\n put assignments/m2/a.service launched g1"},
				{},
			},
		},
		{
			name: "those that come after it may, once it succeeded",
			steps: []step{
				{given: "machine m1\n unit a.service launched " + job + "\n assigned m1 a.service launched\n observed m1 a.service inactive\n unit b.service launched After=a.service",
					want: "put units/a.service finished + put assignments/m1/a.service loaded g1\n put assignments/m1/b.service launched g1"},
			},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) { story(t, nil, test.steps...) })
	}
}

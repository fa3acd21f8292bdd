package main

import "testing"

func TestOnlyAnAwaitedRestartPauses(t *testing.T) {
	const restarted = "MainPID=7\nActiveState=activating\nNRestarts=9\nTimeoutStartUSec=1min 30s\n"
	for _, c := range []struct {
		name, differs string
		notifies      bool
		want          int
	}{
		{"a service", "", true, 9},
		{"a job", "TimeoutStartUSec=infinity", false, 9},
		{"a job that would time out", "", false, 0},
		{"a start by a timer", "NRestarts=0", true, 0},
		{"ExecStartPre=", "MainPID=0", true, 0},
		{"Type=exec", "ActiveState=active", true, 0},
	} {
		if got := pausableRestarts(restarted+c.differs, 7, c.notifies); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

package units

import (
	"regexp"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestStartBelievesOnlyTheProgram: a container is Type=notify too, but nsrun's word that it has
// begun doesn't end the watch for a program that dies at once.
func TestStartBelievesOnlyTheProgram(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("tells.service", "healthy.service", "mute.service", "dead.service", "dies.service")
	const container = "[Container]\nImage=busybox\nStopSignal=SIGKILL\n"
	c.Ctl("start",
		c.File("tells.service", cluster.Reporter),
		c.File("healthy.container", container+"Exec=sleep infinity\nHealthCmd=true\nNotify=healthy\n"),
		c.File("mute.container", container+"Exec=sleep infinity\n"))
	for name, want := range map[string]bool{"tells": true, "healthy": true, "mute": false} {
		var listed []struct{ States []struct{ Ready bool } }
		if c.Read(&listed, "list-units", "--output=json", name); listed[0].States[0].Ready != want {
			t.Errorf("%s is ready by its own word: %v, want %v", name, !want, want)
		}
	}

	// The start of this one lasts until its program has died, however long that takes.
	const dies = container + "Exec=sh -c 'exit 3'\n[X-Cluster]\nMachineID=m1\n"
	const awaitsDeath = "[Service]\nExecStartPost=/bin/sh -c 'while kill -0 $$MAINPID; do sleep 0.1; done'\n"
	// The words depend on whether systemd's start job or the running unit has failed.
	status3 := regexp.MustCompile(`(exit status|exit-code) 3`)
	if r := c.Try("start", c.File("dead.container", dies+awaitsDeath)); r.Code != 1 || !status3.MatchString(r.Stderr) {
		t.Errorf("want exit code 1 and the program's exit status, got %v", r)
	}

	// This one may outlast the watch on a slow machine, but nothing may cut the watch short.
	r := c.Try("start", c.File("dies.container", dies))
	returned := time.Now()
	if r.Code == 0 {
		if watched := returned.Sub(c.ActiveSince("m1", "dies")); watched < 150*time.Millisecond {
			t.Errorf("start believed a program that it had watched for %v: %v", watched, r)
		}
	} else if r.Code != 1 || !status3.MatchString(r.Stderr) {
		t.Errorf("want exit code 1 and the program's exit status, got %v", r)
	}
}

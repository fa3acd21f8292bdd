package functional

import "testing"

// TestStartBelievesOnlyTheProgram: a container is Type=notify too, but nsrun's word that it has
// begun doesn't end the watch for a program that dies at once.
func TestStartBelievesOnlyTheProgram(t *testing.T) {
	c := clusterPool.cluster(t)
	c.destroyed("tells.service", "healthy.service", "mute.service", "dies.service")
	const container = "[Container]\nImage=busybox\nStopSignal=SIGKILL\n"
	c.ctl("start",
		c.file("tells.service", reporter),
		c.file("healthy.container", container+"Exec=sleep infinity\nHealthCmd=true\nNotify=healthy\n"),
		c.file("mute.container", container+"Exec=sleep infinity\n"))
	for name, want := range map[string]bool{"tells": true, "healthy": true, "mute": false} {
		var listed []struct{ States []struct{ Ready bool } }
		if c.read(&listed, "list-units", "--output=json", name); listed[0].States[0].Ready != want {
			t.Errorf("%s is ready by its own word: %v, want %v", name, !want, want)
		}
	}
	c.refused(1, []string{"exit status 3"}, "start", c.file("dies.container", container+"Exec=sh -c 'exit 3'\n"))
}

// reporter is a unit whose program says that it is ready.
const reporter = "[Service]\nType=notify\nNotifyAccess=all\nExecStart=/bin/sh -c 'systemd-notify --ready; exec sleep infinity'\n"

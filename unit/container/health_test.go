package container

import (
	"strings"
	"testing"
)

func TestHealthKeys(t *testing.T) {
	for _, tt := range []struct{ keys, want, err string }{
		{keys: "HealthCmd=curl -f http://localhost/ || exit 1", want: `"--health-cmd=curl -f http://localhost/ || exit 1"`},
		{keys: `HealthCmd=["CMD", "redis-cli", "ping"]`, want: `"--health-cmd=[\"CMD\", \"redis-cli\", \"ping\"]"`},
		{keys: "HealthCmd=none", want: "--health-cmd=none"},
		{keys: "HealthCmd=true\nNotify=healthy", want: "--health-cmd=true --sdnotify=healthy"},
		{keys: "Notify=healthy", want: "--sdnotify=healthy"},
		{
			keys: "HealthCmd=x\nHealthInterval=1m30s\nHealthTimeout=5s\nHealthRetries=5\nHealthStartPeriod=1m\nHealthOnFailure=kill",
			want: "--health-cmd=x --health-interval=1m30s --health-timeout=5s --health-retries=5 --health-start-period=1m --health-on-failure=kill",
		},
		{
			keys: "HealthCmd=x\nHealthStartupCmd=y\nHealthStartupInterval=disable\nHealthStartupTimeout=1s\nHealthStartupRetries=9\nHealthStartupSuccess=2",
			want: "--health-cmd=x --health-startup-cmd=y --health-startup-interval=disable --health-startup-timeout=1s --health-startup-retries=9 --health-startup-success=2",
		},
		{keys: "HealthLogDestination=local\nHealthMaxLogCount=9\nHealthMaxLogSize=0", want: "--health-log-destination=local --health-max-log-count=9 --health-max-log-size=0"},
		{keys: "HealthInterval=${EVERY}", want: "--health-interval=${EVERY}"},
		{keys: "HealthInterval=often", err: `HealthInterval=often: "often" is not a duration; write 5s or 1m30s`},
		{keys: `HealthCmd=["curl", -f]`, err: `HealthCmd="[\"curl\", -f]": not a list that can be read; write ["program", "argument"]`},
		{keys: "HealthOnFailure=reboot", err: "HealthOnFailure=reboot: use none, kill, restart or stop; see HealthOnFailure= in podman-systemd.unit(5)"},
		{keys: "HealthCmd=none\nNotify=healthy", err: "Notify=healthy waits for a health check, and there is none: HealthCmd=none; drop one of the two lines"},
	} {
		r, err := render(t, "a.service", "[Container]\nImage=image\n"+tt.keys+"\n")
		got := ""
		if err == nil {
			got = flagsOf(t, r)
		} else {
			_, got, _ = strings.Cut(err.Error(), "a.service:")
			_, got, _ = strings.Cut(got, ": ")
		}
		if got != tt.want+tt.err {
			t.Errorf("%s:\n got %s\nwant %s", tt.keys, got, tt.want+tt.err)
		}
	}
}

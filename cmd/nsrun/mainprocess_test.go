package main

import "testing"

func TestWhichCommandsRunAContainer(t *testing.T) {
	for line, want := range map[string]bool{
		"ExecStart={ path=/usr/bin/nsrun ; argv[]=nsrun run --rm busybox ; ignore_errors=no }": true,
		"/usr/bin/docker\x00container\x00run\x00busybox\x00":                                   true,
		"podman --log-level=debug --root /srv start -a web":                                    true,
		"/bin/sh -c sleep 5;exec docker run busybox":                                           true,
		"flock /run/lock/a '/usr/bin/nsrun' run busybox":                                       true,
		"npm run docker":                  false,
		"/bin/sh -c docker ps; npm start": false,
		"/usr/bin/docker-registry run":    false,
		"":                                false,
	} {
		if got := runsContainer(line); got != want {
			t.Errorf("%q: got %t", line, got)
		}
	}
}

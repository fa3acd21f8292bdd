package unit

import "testing"

func TestReportsReadiness(t *testing.T) {
	for service, want := range map[string]bool{
		"ExecStart=/bin/web":                                                 false,
		"Type=exec\nExecStart=/bin/web":                                      false,
		"Type=notify\nExecStart=/bin/web 'a b'":                              true,
		"Type=notify\nExecStart=/usr/bin/nsrun run web":                      false,
		"Type=notify\nExecStart=/bin/sh -c 'exec nsrun run web'":             false,
		"Type=notify\nExecStart=/usr/bin/nsrun run web --sdnotify=container": false,
		"Type=notify\nExecStart=/usr/bin/nsrun run --sdnotify=container web": true,
		"Type=notify\nExecStart=/usr/bin/podman run --sdnotify healthy web":  true,
		"Type=exec\nExecStart=/usr/bin/nsrun run --sdnotify=healthy web":     false,
	} {
		f, err := Parse("web.service", []byte("[Service]\n"+service+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := f.ReportsReadiness(); got != want {
			t.Errorf("%q: got %v, want %v", service, got, want)
		}
	}
}

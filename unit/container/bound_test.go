package container

import (
	"fmt"
	"testing"
)

// TestBound: what the machine must have before the start; what the unit makes or mounts
// itself is left to that.
func TestBound(t *testing.T) {
	for text, want := range map[string]string{
		"Volume=/etc/a:/a:ro\nVolume=data:/data\nVolume=/etc/a:/b": "[/etc/a]",
		"Mount=type=bind,source=/srv/a,target=/a":                  "[/srv/a]",
		"Volume=/a b:/a\n[Unit]\nRequiresMountsFor=\"/a b\"":       "[]",
		"Volume=%t/a:/a": "[/run/a]",
		"Volume=/srv/%i:/a\n[Service]\nRestart=always":            "[]",
		"Volume=/srv/a:/a\n[Service]\nExecStartPre=mkdir /srv/a":  "[]",
		"Volume=/var/lib/a/b:/a\n[Service]\nStateDirectory=x a":   "[]",
		"Volume=/mnt/a:/a\n[Unit]\nRequiresMountsFor=/mnt /srv/b": "[]",
	} {
		l, err := Load("web.service", []byte("[Container]\nImage=a\n"+text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(l.Bound); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

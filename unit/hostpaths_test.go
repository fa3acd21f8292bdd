package unit

import (
	"strings"
	"testing"
)

func TestHostPaths(t *testing.T) {
	for _, c := range []struct{ lines, want string }{
		{"HostPath=/srv/films /srv/music/\nHostPath=/srv//films", "/srv/films|/srv/music"},
		{`HostPath="/srv/my films" /srv/100%% /srv/%i`, "/srv/my films|/srv/100%|/srv/1"},
		{"HostPath=/srv/a\nHostPath=\nHostPath=/srv/b", "/srv/b"},
		{"HostPath=films", "not an absolute path"},
		{"HostPath=/" + strings.Repeat("a", 1024), "longer than 1024 bytes"},
		{"HostPath=/srv\nGlobal=yes", "contradict each other"},
	} {
		f, err := Parse("tv@.service", []byte("[X-Cluster]\n"+c.lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := f.Options("tv@1.service")
		if got := strings.Join(o.HostPaths(), "|"); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %q, %v; want %s", c.lines, got, err, c.want)
		}
	}
}

func TestDevices(t *testing.T) {
	for command, want := range map[string]string{
		"nsrun run --device /dev/b:/dev/c:r --device=/dev/a/ --device=-/dev/d img --device /dev/e": "/dev/a /dev/b",
		"nsrun run --device /dev/video%i --device /dev/%H --device ${DEV} img":                     "/dev/video1",
		"nsrun run --gpus all --device v.com/gpu=0:1 img":                                          "nvidia.com/gpu=all v.com/gpu=0:1",
		"docker run --gpus all img":                                                                "",
	} {
		f, err := Parse("tv@.service", []byte("[Service]\nExecStart="+command+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.Devices("tv@1.service"), " "); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

package exposure

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api/deploy"
)

func TestPublicPorts(t *testing.T) {
	for published, want := range map[string]string{
		"5432:5432":            "5432/tcp",
		"0.0.0.0:53:5353/udp":  "53/udp",
		"203.0.113.5:80:80":    "80/tcp",
		"8000-8002:80-82":      "8000-8002/tcp",
		"80":                   "a free port for 80/tcp",
		"127.0.0.1:5432:5432":  "",
		"[::1]:5432:5432":      "",
		"192.168.0.5:5432:543": "",
	} {
		text := []byte("[Container]\nImage=db\nPublishPort=" + published + "\n")
		got := strings.Join(PublicPorts("db.service", deploy.NewFile("db.service", "", text).Runs()), ", ")
		if got != want || !MayPublish(text) {
			t.Errorf("%s: got %q, want %q", published, got, want)
		}
	}
}

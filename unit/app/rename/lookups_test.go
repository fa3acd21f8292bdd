package rename

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func TestCommandsThatWouldFindTheOriginal(t *testing.T) {
	for command, refused := range map[string]bool{
		"pg_isready -h db.cluster.internal":               true,
		"migrate postgres://u:p@db.cluster.internal/shop": true,
		"wait-for db.cluster.internal.:5432":              true,
		"check 2.api.cluster.internal":                    true,
		"pg_isready -h s-db.cluster.internal":             false,
		"pg_isready -h mail.cluster.internal":             false,
		"pg_isready -h db.example.org":                    false,
		"flask db upgrade":                                false,
	} {
		for before, outside := range map[string]bool{
			"[Container]\nImage=x\n[Service]\nExecStartPre=": true,
			"[Service]\nExecStart=web\n\nExecStartPre=-+":    true,
			"[Service]\nExecStart=web\n\nExecStartPre=":      false,
		} {
			got := renamed("web.service", before+command+"\n")
			if strings.HasPrefix(got, "error 0:4:") != (refused && outside) {
				t.Errorf("%q gives %q", before+command, got)
			}
		}
	}
}

func TestServersThatWouldFindTheOriginal(t *testing.T) {
	const plain, inContainer = "[Service]\nExecStart=haproxy -f ./lb.cfg\n", "[Container]\nImage=x\nVolume=./lb.cfg:/lb.cfg\n"
	const asks, forAPI = "nameserver names 127.0.0.53:53\n", "server-template a 9 _http._tcp.api.cluster.internal\n"
	for _, c := range []struct {
		about, text, config string
		refused             bool
	}{
		{"a plain service", plain, asks + forAPI, true},
		{"the machine's network", inContainer + "Network=host\n", asks + forAPI, true},
		{"DNS=", inContainer + "Network=host\nDNS=127.0.0.53\nEnvironment=PGHOST=db.cluster.internal\n", "", true},
		{"full names", plain, asks + "server a s-api.cluster.internal:80\n", false},
		{"a comment", plain, "# " + asks + forAPI, false},
		{"our server knows the caller", plain, "nameserver names 169.254.86.53:53\n" + forAPI, false},
	} {
		hash := unit.HashOf([]byte(c.config))
		text := bundle.Append([]byte(c.text), []bundle.File{{Path: "lb.cfg", Mode: 0o644, Hash: hash}})
		_, problems := As("s", append([]File{{"lb.service", text, map[unit.Hash][]byte{hash: []byte(c.config)}}}, neighbours...))
		if (len(problems) > 0) != c.refused {
			t.Errorf("%s: %v", c.about, problems)
		}
	}
}

package unit

import (
	"strings"
	"testing"
)

func TestDirectories(t *testing.T) {
	for lines, want := range map[string]string{
		"ExecStart=/usr/bin/docker run -v /srv/db/:/data -v /srv/conf:/conf:ro -v named:/n postgres":                   "/srv/db",
		"ExecStart=nsrun run --mount type=bind,src=/srv/a,dst=/a --mount type=bind,src=/srv/b,dst=/b,readonly alpine":  "/srv/a",
		"ExecStart=nsrun run -v /var/log/app:/log -v /run/app:/run -v /etc/localtime:/etc/localtime -v ${D}:/d alpine": "",
		"ExecStart=nsrun run -v /srv/db-%i:/data -v %S/db:/state -v %h/x:/x alpine":                                    "/srv/db-%i /var/lib/db",
		"StateDirectory=a b/c:link\nStateDirectory=d\nCacheDirectory=e":                                                "/var/lib/a /var/lib/b/c /var/lib/d",
		"StateDirectory=a\nStateDirectory=": "",
		"ReadWritePaths=-/srv/a \"/srv/b c\" /\nBindPaths=/srv/d:/mnt:rbind\nBindReadOnlyPaths=/srv/e": "/srv/a /srv/b c /srv/d",
		"ExecStartPre=-/bin/mkdir -p -m 700 /srv/a relative /tmp/b":                                    "/srv/a",
	} {
		f, err := Parse("db@.service", []byte("[Service]\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(f.Directories("db@1.service"), " "); got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

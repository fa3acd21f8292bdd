package unit

import (
	"fmt"
	"strings"
	"testing"
)

func TestDirectories(t *testing.T) {
	for lines, want := range map[string]string{
		"ExecStart=/usr/bin/docker run -v /srv/db/:/data -v /srv/conf:/conf:ro -v named:/n postgres":                   "/srv/db",
		"ExecStart=nsrun run --mount type=bind,src=/srv/a,dst=/a --mount type=bind,src=/srv/b,dst=/b,readonly alpine":  "/srv/a",
		"ExecStart=nsrun run -v /var/log/app:/log -v /run/app:/run -v /etc/localtime:/etc/localtime -v ${D}:/d alpine": "/${D}",
		"ExecStart=nsrun run -v /srv/db-%i:/data -v %S/db:/state -v %h/x:/x alpine":                                    "/root/x /srv/db-%i /var/lib/db",
		"StateDirectory=a b/c:link\nStateDirectory=d\nCacheDirectory=e":                                                "/var/lib/a /var/lib/b/c /var/lib/d",
		"StateDirectory=a\nStateDirectory=": "",

		"StateDirectory=a ab c/%i\n[X-Cluster]\nData=fresh /var/lib/a\nData=fresh /var/lib/c/%i/": "/var/lib/ab",
		"ReadWritePaths=/srv/a/b /srv/c\n[X-Cluster]\nData=fresh /srv/a /srv/c/below":             "/srv/c",
		"ReadWritePaths=/srv/a /srv/b\n[X-Cluster]\nData=fresh /srv/a\nData=\nData=shared /srv/b": "/srv/a /srv/b",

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

func TestDataWithPaths(t *testing.T) {
	for lines, want := range map[string]string{
		"Copies=2\nData=fresh /var/lib/cache": "[state.db] []",
		"Data=fresh /var/lib/cache":           "[] [state.db]",
		"Copies=2\nData=fresh /var/lib":       "Copies= is for named volumes",
		"Copies=2\nData=fresh":                "contradict each other",
		"Data=fresh cache":                    "Data=fresh cache: it is not an absolute path",
		"Data=shared":                         "Data=shared lacks its paths",
		"Data=kept /srv":                      "Data=kept takes no paths",
	} {
		f, err := Parse("db.service", []byte("[Service]\nStateDirectory=db cache\n[X-Cluster]\n"+lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(f.Volumes("db.service"), StorageOf(f, "db.service").PossibleVolumes())
		if _, err := f.Options("db.service"); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

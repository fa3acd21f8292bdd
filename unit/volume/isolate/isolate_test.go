package isolate

import (
	"strings"
	"testing"
)

func TestCommands(t *testing.T) {
	for _, row := range []struct{ name, command, want string }{
		{"the volume is the restored one", "nsrun run --name=db -v pg:/data -e A=${B} db serve -v x", "--env=A=${B} --volume=/restored/pg:/data db serve -v x"},
		{"nothing leads outside", "docker run -d -p 80:80 --network shop --ip 10.0.0.1 --device /dev/sda --ipc host --pod p --health-on-failure kill db", "2s db"},
		{"the machine's directories are read-only", "nsrun run -v /etc/db:/etc/db --mount type=bind,source=/log,target=/log db", "--volume=/etc/db:/etc/db:ro --volume=/log:/log:ro db"},
		{"it gets no socket of a service", "nsrun run -v /run/mysqld:/run/mysqld:ro db", "2s --volume=/run/mysqld db"},
		{"nor one outside /run", "nsrun run -v /srv:/s -v /srv/db.sock:/db db", "--volume=/srv:/s:ro --volume=/dev/null:/db:ro --volume=/dev/null:/s/db.sock:ro db"},
		{"other volumes are new", "nsrun run -v cache:/cache:ro --mount source=pg,target=/data,readonly db", "--volume=/cache --volume=/restored/pg:/data:ro db"},
		{"a subpath stays inside the restored volume", "nsrun run --mount source=pg,target=/data,volume-subpath=a/b db", "--mount=type=bind,source=/restored/pg,subpath=a/b,target=/data,readonly=false db"},
		{"memory and secrets stay", "nsrun run --mount type=tmpfs,target=/t --read-only --secret pw ${IMAGE}", "--mount=type=tmpfs,target=/t --read-only --secret=pw ${IMAGE}"},
		{"a variable may name the live volume", "nsrun run -v ${DATA}:/data db", "a variable hides what -v=${DATA}:/data mounts"},
		{"a variable may stand for flags", "nsrun run $FLAGS db", "write ${IMAGE} for an image"},
		{"another container's volumes are live", "nsrun run --volumes-from db db", "a check can't repeat"},
		{"a script", "/bin/sh -c run", "without a shell or a script"},
	} {
		c, err := Read(strings.Fields(row.command))
		var got string
		if err != nil {
			got = err.Error()
		} else {
			start, _ := c.Commands("check", map[string]string{"pg": "/restored/pg"}, sockets)
			got = strings.Join(start, " ")
		}
		if !strings.HasSuffix(got, row.want) || err == nil && !strings.Contains(got, "--network=none") {
			t.Errorf("%s: got %s, want it to end in %s", row.name, got, row.want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("-v pg:/data --mount source=pg,target=/d -p80:80 --network host db")
	f.Fuzz(func(t *testing.T, args string) {
		c, err := Read(strings.Fields("nsrun run " + args))
		if err != nil {
			return
		}
		start, _ := c.Commands("check", nil, sockets)
		if again, err := Read(start); err == nil && len(again.Volumes()) > 0 {
			t.Fatalf("%q still mounts %q", start, again.Volumes())
		}
	})
}

func sockets(source string) []string {
	return map[string][]string{"/srv": {"db.sock"}, "/srv/db.sock": {"."}}[source]
}

package forecast

import (
	"strings"
	"testing"
)

func TestDirectoriesThatAStandbyLacks(t *testing.T) {
	const bind = "Volume=/srv/a:/a "
	const replicated = db + "Copies=2 "
	for _, tt := range []row{
		{name: "a bind mount", after: replicated + bind, want: "db.service /srv/a"},
		{name: "even with HostPath=", after: replicated + bind + "HostPath=/srv/a", want: "db.service /srv/a"},
		{name: "a read-only one", after: replicated + "Volume=/srv/a:/a:ro"},
		{name: "a socket", after: replicated + "Volume=/run/a:/a"},
		{name: "a cache", after: replicated + bind + "Volume=/srv/b:/b Data=fresh+/srv/a", want: "db.service /srv/b"},
		{name: "a network share", after: replicated + bind + "Data=shared+/srv"},
		{name: "without a standby, the unit waits", after: db + bind + "Backup=daily"},
		{name: "StateDirectory= beside a volume", after: replicated + "StateDirectory=a+a/b", want: "db.service /var/lib/a"},
		{name: "unless that is a volume already", after: replicated + "StateDirectory=a", stored: "state.a"},
		{name: "StateDirectory= alone", after: "db StateDirectory=a Copies=2"},
		{name: "a tied unit", after: replicated + "; web Requires=db.service StateDirectory=a", want: "web.service /var/lib/a"},
		{name: "which Copies=1 covers", after: replicated + "; web Requires=db.service StateDirectory=a Copies=1"},
		{name: "or Data=fresh exempts", after: replicated + "; web Requires=db.service StateDirectory=a Data=fresh"},
		{name: "a loose unit", after: replicated + "; web StateDirectory=a"},
		{name: "by a .volume file", after: "web Volume=a.volume:/m " + bind + "; a-volume Copies=2", want: "web.service /srv/a"},
	} {
		var found []string
		for _, u := range ProtectedUnits(units(t, tt.after), stored(tt.stored)) {
			for _, local := range u.LocalData(func() []byte { return nil }, nil) {
				found = append(found, string(u.Name), local.Path)
			}
		}
		if got := strings.Join(found, " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

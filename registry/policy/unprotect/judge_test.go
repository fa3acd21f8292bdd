package unprotect

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

const web unit.Name = "web.service"

// app returns a container. Its lines have bars between them, and those after "||" are for [X-Cluster].
func app(lines string) []byte {
	if lines == "gone" {
		return nil
	}
	lines = strings.Replace(lines, "||", "|[X-Cluster]|", 1)
	return []byte("[Container]\nImage=app\n" + strings.ReplaceAll(lines, "|", "\n") + "\n")
}

// changeOf describes one unit that gets another text, in a cluster that has the volume db.
func changeOf(t *testing.T, before, after []byte) Change {
	t.Helper()
	read := func(text []byte) (data []forecast.Unit, routed []exposure.Unit) {
		if text == nil {
			return nil, nil
		}
		f := deploy.NewFile(web, "", text).Runs()
		if _, err := f.Options(web); err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if u := forecast.UnitOf(web, f); u != nil {
			data = append(data, *u)
		}
		return data, []exposure.Unit{exposure.UnitOf(web, f)}
	}
	var c Change
	c.Volumes.Stored = map[string]forecast.Stored{"db": {}}
	c.Volumes.Before, c.RoutedBefore = read(before)
	c.Volumes.After, c.RoutedAfter = read(after)
	if after != nil {
		c.Texts = []Text{{Name: web, Before: before, After: after, WasClosed: true, IsClosed: true}}
	}
	return c
}

func judged(c Change) string {
	var all []string
	for _, loss := range Judge(c) {
		all = append(all, loss.Kind+": "+loss.Text)
	}
	return strings.Join(all, "; ")
}

func TestJudgeTexts(t *testing.T) {
	const db = "Volume=db:/d||"
	const secret = "Secret=pw,type=env,target=PW"
	const argument = "Secret=pw,type=argument,target=PW|"
	const staging = "||Route=a.example/admin password=staff|Route=|Route=b.example"
	for _, tt := range []struct{ name, before, after, want string }{
		{"a new public site", "gone", "||Route=a.example", ""},
		{"a new guard", "||Route=a.example", "||Route=a.example password=staff", ""},
		{"a guard goes", "||Route=a.example password=staff", "||Route=a.example",
			"guard: ends the access rule password=staff of a.example"},
		{"one of two guards goes", "||Route=a.example password=staff allow=none", "||Route=a.example password=staff",
			"guard: ends the access rule allow=none of a.example"},
		{"a guard gets another value", "||Route=a.example password=staff", "||Route=a.example password=all", ""},
		{"allow= admits everybody", "||Route=a.example allow=none", "||Route=a.example allow=0.0.0.0/0",
			"guard: ends the access rule allow=none of a.example"},
		{"a guarded site goes", "||Route=a.example password=staff", "gone", ""},
		{"a guarded site only redirects", "||Route=a.example allow=none", "||Route=a.example redirect=b.example", ""},
		{"an open route takes over", "||Route=a.example|Route=a.example/x allow=none", "||Route=a.example",
			"guard: ends the access rule allow=none of a.example/x"},
		{"a hole in a guard", "||Route=a.example allow=none", "||Route=a.example allow=none|Route=a.example/x",
			"guard: ends the access rule allow=none of a.example/x"},
		{"an overlay drops a guard", "gone", staging,
			"guard: publishes b.example without its inherited access rule password=staff"},
		{"it has done so before", staging, "Exec=new" + staging, ""},
		{"an overlay repeats it", "gone", staging + "|Route=b.example/admin password=testers", ""},

		{"an overlay drops one of two", "gone", "||Route=a.example password=staff allow=none|Route=|Route=b.example allow=none",
			"guard: publishes b.example without its inherited access rule password=staff"},
		{"a guarded port is published for all", "gone", "PublishPort=0.0.0.0:81:80||Route=a.example allow=none",
			"guard: opens a way around the access rule of a.example (web.service publishes port 80 as port 81 of 0.0.0.0)"},
		{"without an address, its machine closes it", "gone", "PublishPort=81:80||Route=a.example allow=none", ""},
		{"another host leads around a guard", "gone", "||Route=a.example b.example|Route=a.example/x allow=none",
			"guard: opens a way around the access rule of a.example/x (the open route b.example leads to the same port and paths of web.service)"},
		{"a port loses its address", "PublishPort=127.0.0.1:81:80", "PublishPort=81:80",
			"port: opens 81/tcp of web.service to more callers"},
		{"its author opens it", "PublishPort=127.0.0.1:81:80", "PublishPort=0.0.0.0:81:80", ""},

		{"a standby goes", db + "Copies=2", db, "standby: ends a standby of db"},
		{"one of two goes", db + "Copies=3", db + "Copies=2", "standby: ends a standby of db"},
		{"a standby comes", db + "Copies=2", db + "Copies=3", ""},
		{"a volume had none", db + "Copies=1", db, ""},
		{"backups end", db + "Backup=daily", db, "backups: ends the backups of db"},
		{"backups get other times", db + "Backup=daily", db + "Backup=hourly", ""},
		{"backups expire", db + "Backup=daily", db + "Backup=daily|BackupKeep=daily=1",
			"backups: deletes backups of db that are kept so far"},
		{"a volume is renamed", db, "Volume=other:/d", "data: abandons the data of db"},
		{"one that has no data yet", "Volume=other:/d", db, ""},

		{"a variable becomes empty", secret, "Environment=PW=", "secret: empties PW, which has the secret pw now"},
		{"it is unset", secret, "Annotation=io.clusterd.unsetenv=A,PW", "secret: empties PW, which has the secret pw now"},
		{"it gets a plain value", secret, "Environment=PW=x", ""},
		{"it gets another secret", secret, "Secret=other,type=env,target=PW", ""},
		{"the program no longer needs it", secret, "", ""},
		{"an argument becomes empty", argument + `Exec=db --password {{secret.PW}}`, `Exec=db --password ""`,
			"secret: empties PW, which has the secret pw now"},
		{"a whole command does", argument + "Exec={{secret.PW}}", "", "secret: empties PW, which has the secret pw now"},
		{"the argument is removed", argument + "Exec=db --password {{secret.PW}}", "Exec=db", ""},
		{"a value loses its second word", "Secret=b,type=argument,target=PW.2|" + argument +
			"Exec=db {{secret.PW}} {{secret.PW.2}}", argument + "Exec=db {{secret.PW}}", ""},
	} {
		if got := judged(changeOf(t, app(tt.before), app(tt.after))); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestJudgeRenamedRoutes(t *testing.T) {
	const site = "a.test|a.test/admin allow=none"
	routed := func(routes string) []byte { return app("||Route=" + strings.ReplaceAll(routes, "|", "|Route=")) }
	for _, tt := range []struct{ name, before, after, want string }{
		{"another host", "a.test allow=none", "b.test", "guard: replaces a.test by b.test without its access rule allow=none"},
		{"another path", "a.test/x allow=none", "a.test/y",
			"guard: replaces a.test/x by a.test/y without its access rule allow=none"},
		{"another port, too", "a.test port=80 allow=none", "b.test port=81",
			"guard: replaces a.test by b.test without its access rule allow=none"},
		{"the old host redirects", "a.test allow=none", "a.test redirect=b.test|b.test",
			"guard: replaces a.test by b.test without its access rule allow=none"},
		{"a guarded path is forgotten", site, "b.test", "guard: replaces a.test/admin by b.test without its access rule allow=none"},
		{"only another path has the guard", "a.test allow=none", "b.test|b.test/x allow=none",
			"guard: replaces a.test by b.test without its access rule allow=none"},
		{"a shorter path is one loss", "a.test/x allow=none", "a.test", "guard: ends the access rule allow=none of a.test/x"},
		{"the guard moves along", site, "b.test|b.test/admin allow=none", ""},
		{"an open path moves along", "a.test allow=none|a.test/hook", "b.test allow=none|b.test/hook", ""},
		{"only the open path moves", "a.test allow=none|a.test/hook", "b.test/hook", ""},
		{"two hosts move", "a.test allow=none|b.test port=81", "c.test port=81|d.test allow=none", ""},
		{"a guarded host goes", "a.test allow=none|b.test", "b.test", ""},
		{"an open port gets an alias", "a.test port=81 allow=none|b.test port=80", "b.test c.test port=80", ""},

		{"the new route waits by default", "a.test confirm=always", "b.test", ""},
		{"confirm= goes", "a.test confirm=always", "b.test confirm=no",
			"confirm: replaces a.test by b.test without its confirm=always"},
		{"it moves along", "a.test confirm=always", "b.test confirm=always", ""},
		{"it is inherited", "a.test a.test/x confirm=always", "a.test confirm=always|a.test/y", ""},
	} {
		if got := judged(changeOf(t, routed(tt.before), routed(tt.after))); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestJudgeSecretFile(t *testing.T) {
	for content, want := range map[string]string{"": "secret: empties /run/pw, which has the secret pw now", "x": ""} {
		file := bundle.File{Path: "pw", Mode: 0o444, Hash: unit.HashOf([]byte(content))}
		after := bundle.Append(app("Volume=./pw:/run/pw:ro"), []bundle.File{file})
		if got := judged(changeOf(t, app("Secret=pw,target=/run/pw"), after)); got != want {
			t.Errorf("with the content %q: got %q, want %q", content, got, want)
		}
	}
}

func TestJudgeRemovals(t *testing.T) {
	for intent, want := range map[Intent]string{
		Updates:  "backups: ends the backups of db; data: abandons the data of db",
		Destroys: "backups: ends the backups of db",
		Unloads:  "",
	} {
		c := changeOf(t, app("Volume=db:/d||Copies=2|Backup=daily"), nil)
		c.Intent = intent
		if got := judged(c); got != want {
			t.Errorf("intent %d: got %q, want %q", intent, got, want)
		}
	}
}

func TestJudgeUnusedVolumeWithStandby(t *testing.T) {
	c := changeOf(t, nil, app("Volume=db:/d"))
	c.Volumes.Stored["db"] = forecast.Stored{Copies: 2}
	const want = "standby: ends a standby of db"
	if got := judged(c); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestJudgeBoundsItsList(t *testing.T) {
	var c Change
	for i := range lossesMax + 7 {
		c.Values = append(c.Values, Value{fmt.Sprint("s", i), []byte("x"), []byte("\n")})
	}
	if got := Judge(c); len(got) != lossesMax+1 || got[lossesMax].Text != "ends 7 more protections" {
		t.Errorf("got %d losses, and the last is %+v", len(got), got[len(got)-1])
	}
}

func TestCheck(t *testing.T) {
	u := &api.Unprotection{Losses: []api.Loss{{Subject: "db", Text: "ends a standby"}, {Subject: "a.test/x,y", Text: "opens"}}}
	for header, passes := range map[string]bool{
		"": false, "yes": false, "yes, ask": false, "db": false, "db2,a.test/x,y": false, "db,a.test": false,
		"db, a.test/x,y": true, "a.test/x,y,other,db": true,
		u.Digest(): true, api.Unprotection{}.Digest(): false,
	} {
		err := ConsentIn(http.Header{api.HeaderUnprotect: {header}}).Check(u)
		if (err == nil) != passes || err != nil && !strings.HasSuffix(err.Error(), " --unprotect=db,a.test/x,y") {
			t.Errorf("header %q: got %v", header, err)
		}
	}
}

func TestJudgeAbandonedHostPath(t *testing.T) {
	for filled, want := range map[string]string{"/srv/db": "data: abandons the data of /srv/db", "/srv/other": ""} {
		c := changeOf(t, app("Volume=/srv/db:/d"), app("Volume=/db:/d"))
		c.Volumes.Filled = map[string]bool{filled: true}
		if got := judged(c); got != want {
			t.Errorf("with files in %s: got %q, want %q", filled, got, want)
		}
	}
}

func TestJudgePortsOfARollback(t *testing.T) {
	for _, tt := range []struct{ present, earlier, want string }{
		{"127.0.0.1:80:80", "0.0.0.0:80:80", "port: opens 80/tcp of web.service to more callers"},
		{"80:80", "0.0.0.0:81:80", "port: opens 81/tcp of web.service to more callers"},
		{"0.0.0.0:80:80", "80:80", ""},
		{"81:81", "80:80", ""},
		{"81:81", "0.0.0.0:5432:5432", "port: opens 5432/tcp of web.service to more callers"},
	} {
		c := changeOf(t, app("PublishPort="+tt.present), app("PublishPort="+tt.earlier))
		c.Texts[0].IsRollback = true
		if got := judged(c); got != tt.want {
			t.Errorf("from %s back to %s: got %q, want %q", tt.present, tt.earlier, got, tt.want)
		}
	}
}

// A unit goes on using the volume of its StateDirectory= after it has lost Copies=.
func TestJudgeStateVolume(t *testing.T) {
	service := func(dir, keys string) []byte {
		return []byte("[Service]\nExecStart=/bin/shop\nStateDirectory=" + dir + "\n[X-Cluster]\n" + keys + "\n")
	}
	for _, tt := range []struct {
		before, after []byte
		want          string
	}{
		{service("shop", "Copies=2"), service("shop", ""), "standby: ends a standby of state.shop"},
		{service("shop", "Backup=daily"), service("shop", ""), "backups: ends the backups of state.shop"},
		{service("shop", ""), service("other", ""), "data: abandons the data of state.shop"},
		{service("shop", ""), service("shop", "Copies=2"), ""},
	} {
		c := changeOf(t, tt.before, tt.after)
		c.Volumes.Stored["state.shop"] = forecast.Stored{}
		if got := judged(c); got != tt.want {
			t.Errorf("from\n%sto\n%sgot %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}

func TestJudgeStateDirectory(t *testing.T) {
	service := func(dir, keys string) []byte {
		return []byte("[Service]\nExecStart=/bin/shop\nStateDirectory=" + dir + "\n[X-Cluster]\n" + keys + "\n")
	}
	for _, tt := range []struct {
		before, after []byte
		want          string
	}{
		{service("shop", ""), service("other", ""), "data: abandons the data of /var/lib/shop"},
		{service("shop/eu", ""), service("shop", ""), ""},
		{service("shop", ""), service("shop", "Copies=2"), ""},
		{service("shop", ""), service("shop", "Data=fresh"), ""},
		{service("shop", "Data=fresh"), service("other", "Data=fresh"), ""},
	} {
		if got := judged(changeOf(t, tt.before, tt.after)); got != tt.want {
			t.Errorf("from\n%sto\n%sgot %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}

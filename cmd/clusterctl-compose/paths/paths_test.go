package paths

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/bundle"
)

// projectOf creates files, written as NAME, NAME=CONTENT or LINK>TARGET, and reads mounts, written
// as SOURCE:TARGET, with :ro, :volume or :files.
func projectOf(t *testing.T, files, mounts string) Project {
	t.Helper()
	p := Project{Name: "p", Dir: t.TempDir(), Uses: map[string][]Use{}, Forced: map[string]Kind{}}
	p.Withheld = []string{p.abs(".env"), p.abs("conf/app.env")}
	contents := map[string]string{"KEY": "-----BEGIN PRIVATE KEY-----", "LARGE": strings.Repeat("x", bundle.SizeMax+1), "": "x"}
	for file := range strings.FieldsSeq(files) {
		name, content, _ := strings.Cut(file, "=")
		name, target, isLink := strings.Cut(name, ">")
		err := os.MkdirAll(filepath.Dir(p.abs(name)), 0o755)
		if err == nil && isLink {
			err = os.Symlink(target, p.abs(name))
		} else if err == nil {
			err = os.WriteFile(p.abs(name), []byte(contents[content]), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for mount := range strings.FieldsSeq(mounts) {
		parts := strings.Split(mount+":", ":")
		if p.Uses[parts[0]] = append(p.Uses[parts[0]], Use{Target: parts[1], ReadOnly: parts[2] == "ro"}); parts[2] != "ro" {
			p.Forced[parts[0]] = Kind(parts[2])
		}
	}
	return p
}

func outcome(p Project) string {
	var lines []string
	decided, seeds := Decide(p)
	for _, name := range slices.Sorted(maps.Keys(decided)) {
		d := decided[name]
		words := []string{name, string(d.Kind)}
		switch {
		case d.Err != nil:
			words[1] = "refused"
		case d.Kind == Volume:
			words[1] = path.Join(d.Volume, d.Sub)
		case d.Kind == Files:
			for _, f := range d.Files[1:] {
				words = append(words, f.Path)
			}
		}
		for _, file := range d.LeftOut {
			words = append(words, "-"+file)
		}
		lines = append(lines, strings.Join(words, " "))
	}
	for _, seed := range seeds {
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("seed %s %s%v", seed.Volume, seed.Only, seed.Except), " []"))
	}
	return strings.Join(lines, "; ")
}

func TestDecide(t *testing.T) {
	root := "p_path." + Slug(".")
	for _, tt := range []struct{ name, files, mounts, volumes, want string }{
		{"a missing directory is data", "", "data:/x", "", "data p_path.data"},
		{"content is a seed", "data/a", "data:/x", "", "data p_path.data; seed p_path.data"},
		{"a volume is filled once", "data/a", "data:/x", "p_path.data", "data p_path.data"},
		{"a read-only directory travels", "conf/a conf/.git/b", "conf:/x:ro", "", "conf files a"},
		{"so does one for /etc", "conf/a", "conf:/etc/nginx", "", "conf files a"},
		{"unless it has a database", "conf/a.db", "conf:/etc/app", "", "conf p_path.conf; seed p_path.conf"},
		{"one writer makes it data", "d/a", "d:/x:ro d:/y", "", "d p_path.d; seed p_path.d"},
		{"a file travels", "site", "site:/x", "", "site files"},
		{"an empty file is data", "state=EMPTY", "state:/x", "", "state p_file.state/state; seed p_file.state state[]"},
		{"too large to travel", "conf/a=LARGE", "conf:/x:ro", "", "conf p_path.conf; seed p_path.conf"},
		{"x-cluster decides", "a/a b/b", "a:/x:files b:/etc/b:volume", "", "a files a; b p_path.b; seed p_path.b"},
		{"forced files must exist and fit", "b/b=LARGE", "a:/x:files b:/y:files", "", "a refused; b refused"},
		{"a link out of the directory", "x conf/a>../x", "conf:/x:ro", "", "conf refused"},
		{"a path in a path is in its volume", "", "data:/x data/db:/y data/www:/z:ro", "", "data p_path.data; data/db p_path.data/db; data/www p_path.data/www"},
		{"data in files stays out of them", "conf/a conf/db/b", "conf:/x:ro conf/db:/y", "", "conf files a; conf/db p_path.conf.db; seed p_path.conf.db"},

		{".env stays out of files", ".env a", ".:/x:ro", "", ". files a -./.env"},
		{"by any name", ".env .env.prod .env.example b>.env conf/app.env", ".:/x:ro", "", ". files .env.example conf -./.env -./.env.prod -./b -./conf/app.env"},
		{".env stays out of a seed", ".env a", ".:/x:volume", "", ". " + root + " -./.env; seed " + root + " [.env]"},
		{"also its target", "data/real .env>data/real", "data:/x", "", "data p_path.data -./data/real; seed p_path.data [real]"},
		{"also through a linked directory", "conf/app.env data>conf", "data:/x", "", "data p_path.data -./data/app.env; seed p_path.data [app.env]"},
		{".env by itself is a secret", ".env", ".env:/x", "", ".env secret"},
		{"even if x-cluster wants a volume", ".env b>.env", "b:/x:volume", "", "b secret"},
		{"so is a private key", "key=KEY", "key:/x:ro", "", "key secret"},

		{"the outer mount is removed", "", "data/db:/y", "p_path.data", "data/db p_path.data/db"},
		{"the outer mount becomes read-only", "data/a data/db/b", "data:/x:ro data/db:/y", "p_path.data", "data files a; data/db p_path.data/db"},
		{"an outer mount is added", "data/db/b", "data:/x data/db:/y", "p_path.data.db", "data p_path.data; data/db p_path.data.db; seed p_path.data [db]"},
		{"the target now looks like configuration", "d/a", "d:/etc/app", "p_path.d", "d p_path.d"},
		{"only a reader is left", "", "data:/x:ro", "p_path.data", "data p_path.data"},
		{"a file of data is gone here", "", "state:/x", "p_file.state", "state p_file.state/state"},
		{"a forgotten file is created", "site", "site:/x", "p_path.site", "site files"},
	} {
		p := projectOf(t, tt.files, tt.mounts)
		p.Volumes = strings.Fields(tt.volumes)
		if got := outcome(p); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// Whichever mounts come and go, a path that was written to stays at its place in its volume.
func TestDataStays(t *testing.T) {
	names := []string{"a", "a/b", "a/b/c", "a/d", "e"}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		p := projectOf(t, []string{"", "a/b/c/x a/d/x"}[seed%2], "")
		places := map[string]string{}
		for range 6 {
			clear(p.Uses)
			for _, name := range names {
				if n := random.IntN(3); n > 0 {
					p.Uses[name] = []Use{{Target: "/x", ReadOnly: n == 2}}
				}
			}
			decided, _ := Decide(p)
			for name, d := range decided {
				if p.Uses[name][0].ReadOnly {
					continue
				}
				place := path.Join(d.Volume, d.Sub)
				if before, known := places[name]; known && before != place {
					t.Fatalf("seed %d: %s moves from %s to %s", seed, name, before, place)
				}
				places[name], p.Volumes = place, append(p.Volumes, d.Volume)
			}
		}
	}
}

func TestReadAsNamesTheWrittenPath(t *testing.T) {
	if _, err := ReadAs(filepath.Join(t.TempDir(), "a/pw"), "./a/pw"); err == nil || !strings.HasPrefix(err.Error(), "./a/pw does not exist") {
		t.Errorf("got %v", err)
	}
}

// Clusters have volumes of these names.
func TestSlugNeverChanges(t *testing.T) {
	for name, want := range map[string]string{"data": "data", "My_app/db-1": "My_app.db-1", ".": "..cdb4ee2a", "x.y": "x.y..b24ca9b7"} {
		if got := Slug(name); got != want {
			t.Errorf("Slug(%q) = %q, want %q", name, got, want)
		}
	}
}

func FuzzSlug(f *testing.F) {
	f.Add("a/b", "a.b")
	f.Add("../a", "a")
	f.Add("x.y", "x/y//b24ca9b7")
	f.Add("ä"+strings.Repeat("a", 100), "ö"+strings.Repeat("a", 100))
	valid := regexp.MustCompile(`^[\w.-]{1,90}$`)
	f.Fuzz(func(t *testing.T, a, b string) {
		if !valid.MatchString(Slug(a)) || a != b && Slug(a) == Slug(b) {
			t.Fatalf("Slug(%q) = %q, Slug(%q) = %q", a, Slug(a), b, Slug(b))
		}
	})
}

package apporigin

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestRemoteHasNoCredentials(t *testing.T) {
	for remote, want := range map[string]string{
		"git@Git.Example:acme/shop.git":                    "git.example/acme/shop",
		"ssh://git@git.example:2222/acme/shop.git/":        "git.example/acme/shop",
		"https://ci:hunter2@git.example/acme/shop":         "git.example/acme/shop",
		"https://hunter2@git.example/acme/shop?t=hunter2":  "git.example/acme/shop",
		"https://ci:hunter2@hunter2@git.example/acme/shop": "git.example/acme/shop",
		"https://ci:hun/ter2@git.example/acme/shop":        "",
		"https://ci:12/ter2@git.example/acme/shop":         "",
		"https://hun#ter2@git.example/acme/shop":           "",
		"ci:hunter2@git.example:acme/shop":                 "",
		"ext::helper --token hunter2":                      "",
		"file:///srv/git/shop.git":                         "/srv/git/shop",
		"../shop/.git":                                     "/home/shop",
	} {
		if got := normalRemote(remote, "/home/copy"); got != want {
			t.Errorf("%s becomes %q, want %q", remote, got, want)
		}
	}
}

func TestRemotesOfOneRepository(t *testing.T) {
	for _, row := range []struct {
		a, b string
		want bool
	}{
		{"git@git.example:Acme/Shop.git", "https://git.example/acme/shop", true},
		{"work:acme/shop", "https://git.example/acme/shop", true},
		{"git@ssh.git.example:v3/acme/web/shop", "https://git.example/acme/web/_git/shop", true},
		{"ssh://git.example:7999/web/shop.git", "https://git.example/scm/web/shop.git", true},
		{"git.example:shop.git", "ssh://git.example/home/git/shop.git", true},
		{"git.example:acme/shop", "git.example:acme/blog", false},
		{"git.example:shop/ops/deploy", "git.example:blog/ops/deploy", false},
		{"shop.example:deploy", "blog.example:deploy", false},
		{"", "", false},
	} {
		if got := isSameRemote(normalRemote(row.a, "/"), normalRemote(row.b, "/")); got != row.want {
			t.Errorf("%s and %s: the same is %v", row.a, row.b, got)
		}
	}
}

// repositories makes checkouts that each have a directory deploy. No remote is ever contacted.
const repositories = `
commit() { git -C $1 -c user.name=t -c user.email=t@example.org commit -q --allow-empty -m "$2"; }
create() { git init -q $1; mkdir $1/deploy $1/other; touch $1/deploy/a $1/other/a; git -C $1 add .; commit $1 $1; }
clone() { git clone -q $4 file://$PWD/$1 $2; git -C $2 remote set-url origin $3; }
create shop
clone shop from-template git@git.example:acme/blog.git; commit from-template blog
git clone -q shop stale
commit shop second
git -C shop remote add origin git@git.example:acme/shop.git
clone shop renamed git@git.example:acme/store.git; commit renamed third
clone renamed ci https://ci:hunter2@git.example/acme/shop --depth=1
clone from-template other-ci https://git.example/acme/blog --depth=1
git -C shop worktree add -q ../worktree
create local
git clone -q local local-clone; commit local-clone more
git clone -q --depth=1 file://$PWD/local-clone local-shallow
mkdir -p unpacked/deploy builds/1/shop/deploy builds/2/shop/deploy builds/2/blog/deploy shop-files/units
mkdir -p new/shop/deploy new/blog/deploy; git init -q new/shop; git init -q new/blog
ln -s shop/deploy link
`

func TestClonesAreOneOrigin(t *testing.T) {
	root := t.TempDir()
	script := exec.Command("sh", "-ec", repositories)
	script.Dir = root
	script.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + root}
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Setenv("GIT_DIR", filepath.Join(root, "local", ".git")) // as in a hook
	for _, row := range []struct {
		recorded, here         string
		differs, differsUnseen bool // with the program git, and without it
	}{
		{"shop/deploy", "ci/deploy", false, false},
		{"ci/deploy", "shop/deploy", false, false},
		{"shop/deploy", "worktree/deploy", false, false},
		{"worktree/deploy", "ci/deploy", false, false},
		{"shop/deploy", "link", false, false},
		{"shop/deploy", "stale/deploy", false, false},
		{"shop/deploy", "renamed/deploy", false, true},
		{"local-clone/deploy", "local/deploy", false, false},
		{"local/deploy", "local-shallow/deploy", true, true},
		{"shop/deploy", "builds/1/shop/deploy", false, false},
		{"builds/1/shop/deploy", "ci/deploy", false, false},
		{"builds/1/shop/deploy", "builds/2/shop/deploy", false, false},
		{"builds/1", "builds/2", false, false}, // the set is not named after these
		{"builds/2/shop/deploy", "builds/2/blog/deploy", true, true},
		{"shop-files/units", "builds/2/blog/deploy", true, true},
		{"new/shop/deploy", "new/blog/deploy", true, true},
		{"shop/deploy", "unpacked/deploy", true, true},
		{"unpacked/deploy", "shop/deploy", true, true},
		{"shop/deploy", "shop/other", true, true},
		{"shop/deploy", "from-template/deploy", true, true},
		{"ci/deploy", "other-ci/deploy", true, true},
		{"worktree/deploy", "other-ci/deploy", true, true},
		{"shop/deploy", "local/deploy", true, true},
		{"local/deploy", "shop/deploy", true, true},
	} {
		t.Run(row.recorded+" and "+row.here, func(t *testing.T) {
			recorded := Find(t.Context(), filepath.Join(root, row.recorded)).Origin
			for _, want := range []bool{row.differs, row.differsUnseen} {
				here := Find(t.Context(), filepath.Join(root, row.here))
				if got := here.Differs(t.Context(), "deploy", recorded); got != want {
					t.Errorf("PATH=%s: differs is %v for\n%+v\n%+v", os.Getenv("PATH"), got, recorded, here.Origin)
				}
				t.Setenv("PATH", root)
			}
		})
	}
}

func TestRecordedOrigin(t *testing.T) {
	shop := api.Release{State: api.ReleaseGood, Origin: &api.SetOrigin{Path: "shop"}}
	blog := &api.SetOrigin{Path: "blog"}
	for _, row := range []struct {
		what  string
		later api.Release
		want  string
	}{
		{"no origin", api.Release{State: api.ReleaseGood}, "shop"},
		{"rolled back", api.Release{State: api.ReleaseRolledBack, Origin: blog}, "shop"},
		{"canceled", api.Release{State: api.ReleaseSuperseded, NotBegun: true, Origin: blog}, "shop"},
		{"waiting", api.Release{State: api.ReleaseInProgress, NotBegun: true, Origin: blog}, "blog"},
		{"from no repository", api.Release{State: api.ReleaseGood, Origin: &api.SetOrigin{}}, ""},
	} {
		if got := Recorded(api.Set{Releases: []api.Release{row.later, shop}}).Path; got != row.want {
			t.Errorf("%s: the origin is %q, want %q", row.what, got, row.want)
		}
	}
}

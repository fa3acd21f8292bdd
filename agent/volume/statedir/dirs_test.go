package statedir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (d Dirs) write(t *testing.T, file, text string) {
	t.Helper()
	file = filepath.Join(d.Root, file)
	must(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o600)))
}

func TestInstallKeepsEarlierData(t *testing.T) {
	d := Dirs{Root: t.TempDir()}
	d.write(t, "var/lib/private/shop/row", "earlier")
	must(t, os.Symlink("private/shop", filepath.Join(d.Root, "var/lib/shop")))
	has := func(want string) {
		t.Helper()
		dir, err := d.Find("state.shop")
		must(t, err)
		if got, _ := os.ReadFile(filepath.Join(dir, "row")); string(got) != want {
			t.Fatalf("%s has %q, want %q", dir, got, want)
		}
	}
	m := Mount{Volume: "state.shop"}
	fill := func(dir string) error { return os.WriteFile(filepath.Join(dir, "row"), []byte("new"), 0o600) }
	if _, err := d.Install(m, 0, func(dir string) error { return errors.Join(fill(dir), os.ErrClosed) }); err == nil {
		t.Error("half a copy is installed")
	}
	if _, err := d.Install(m, 1<<60, fill); err == nil {
		t.Error("more is installed than the disk has")
	}
	has("earlier")
	kept, err := d.Install(m, 0, fill)
	must(t, err)
	has("new")
	if got, _ := os.ReadFile(filepath.Join(strings.Join(kept, ""), "row")); string(got) != "earlier" {
		t.Errorf("%v has %q", kept, got)
	}
}

func TestAttachMakesNoVolume(t *testing.T) {
	d := Dirs{Root: t.TempDir()}
	volumes := store.New(filepath.Join(d.Root, "var/lib/nsrun"), filepath.Join(d.Root, "run/nsrun"))
	refuses := func(when string) {
		t.Helper()
		_, err := d.Attach(volumes, Mount{Volume: "state.shop"})
		if err == nil || !strings.Contains(err.Error(), "not hold") {
			t.Errorf("%s: %v", when, err)
		}
	}
	must(t, os.MkdirAll(filepath.Join(d.Root, "var/lib/shop"), 0o700)) // as a power cut leaves it
	refuses("without the disk of the volumes")
	must(t, volumes.Volumes().MakeRoot())
	must(t, os.Symlink(volumes.Volumes().PoolDir()+"/shop/live/state.shop", volumes.Volumes().Entry("state.shop")))
	refuses("on a standby, or before the pool is mounted")
}

func TestWhoUsesADirectory(t *testing.T) {
	d := Dirs{Root: t.TempDir()}
	must(t, d.NoteUser("shop.service", []string{"state.shop", "/var/lib/shop"}))
	must(t, d.NoteUser("reader.service", []string{"/var/lib/shop/images"}))
	users := func(want string) {
		t.Helper()
		all, err := d.Users()
		var names []string
		for _, c := range all {
			names = append(names, c.Unit)
		}
		if got := strings.Join(names, " "); got != want || err != nil {
			t.Errorf("the users are %q, %v; want %q", got, err, want)
		}
	}
	users("")
	d.write(t, "run/systemd/units/invocation:cluster-state@state.shop:private.service", "")
	users("cluster-state@state.shop:private.service")
	d.write(t, "run/systemd/units/invocation:shop.service", "")
	users("shop.service")
	if d.CheckLeft("state.shop") == nil {
		t.Error("the directory may be sent while its unit is here")
	}
	must(t, d.NoteUser("shop.service", nil))
	must(t, d.CheckLeft("state.shop"))
	for volume, want := range map[string]bool{"state.shop": true, "state.shop..images..a": true, "state.shop2": false} {
		if got, _ := d.IsNamed(volume); got != want {
			t.Errorf("%s is named: %v", volume, got)
		}
	}
}

func TestOnlySharersLetADirectoryBecomeAVolume(t *testing.T) {
	d := Dirs{Root: t.TempDir()}
	must(t, d.NoteUser("shop.service", []string{"state.shop"}))
	for places, loses := range map[string]bool{
		"state.shop /var/lib/shop /var/lib/shop/images": false,
		"state.shop2 /var/lib/shop2":                    false,
		"/var/lib":                                      false,
		"state.shop..images /var/lib/shop/images":       true,
		"/var/lib/shop":                                 true,
		"/var/lib/private/shop/images":                  true,
	} {
		must(t, d.NoteUser("other.service", strings.Fields(places)))
		if err := d.CheckOnlySharers("state.shop"); (err != nil) != loses {
			t.Errorf("beside a unit with %s: %v", places, err)
		}
	}
}

func TestOnlyADirectoryThatWasMadeForAUnitIsItsOwn(t *testing.T) {
	d := Dirs{Root: t.TempDir()}
	isOwn := func(when, volume string, want bool) {
		t.Helper()
		if err := d.CheckOwn(volume); (err == nil) != want {
			t.Errorf("%s, %s: %v", when, volume, err)
		}
	}
	d.write(t, "var/lib/earlier/row", "")
	must(t, d.NoteUser("shop.service", []string{"state.earlier", "state.made", "state.unused", "/var/lib/made"}))
	must(t, d.UpdateClaims("shop.service", false))
	d.write(t, "var/lib/made/row", "")
	isOwn("while the unit runs", "state.made", true)
	must(t, d.UpdateClaims("shop.service", true))
	isOwn("after it has left", "state.made", true)
	isOwn("after it has left", "state.earlier", false)

	must(t, os.Rename(filepath.Join(d.Root, "var/lib/made"), filepath.Join(d.Root, "var/lib/aside")))
	d.write(t, "var/lib/made/row", "")
	d.write(t, "var/lib/unused/row", "")
	must(t, d.UpdateClaims("shop.service", false))
	isOwn("after somebody else has made it", "state.made", false)
	isOwn("after somebody else has made it", "state.unused", false)
}

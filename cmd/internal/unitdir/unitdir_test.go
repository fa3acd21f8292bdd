package unitdir

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

const service = "[Service]\nExecStart=/bin/true\n"

// lay makes a new working directory with files: PATH, PATH=CONTENT or PATH->TARGET.
func lay(t *testing.T, files ...string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for _, f := range files {
		path, content, given := strings.Cut(f, "=")
		if !given {
			content = service
		}
		path, target, isLink := strings.Cut(path, "->")
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil && isLink {
			err = os.Symlink(target, path)
		} else if err == nil {
			err = os.WriteFile(path, []byte(content), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestList(t *testing.T) {
	const mounts = "=[Container]\nImage=os\nVolume="
	for _, tt := range []struct {
		name    string
		files   []string
		units   string
		skipped map[string]string
	}{
		{
			name:  "a linked directory is followed",
			files: []string{"d/a.service", "d/db->../ext", "ext/db.service", "ext/more->../more", "more/m.timer"},
			units: "d/a.service d/db/db.service d/db/more/m.timer",
		},
		{
			name:    "a loop is not, nor a link that leads above the directory",
			files:   []string{"d/a.service", "d/self->.", "d/up->..", "d/x->../ext/x", "ext/x/up->..", "ext/other.service", "other.service"},
			units:   "d/a.service",
			skipped: map[string]string{readAlready: "d/self d/up d/x/up"},
		},
		{
			name:    "what is reached twice is read once, by its own name",
			files:   []string{"d/current->v2", "d/v2/a.service", "d/a.service->v2/a.service"},
			units:   "d/v2/a.service",
			skipped: map[string]string{readAlready: "d/current d/a.service"},
		},
		{
			name:    "a link that leads nowhere may have been a directory",
			files:   []string{"d/a.service", "d/db->../gone", "d/loop->loop"},
			units:   "d/a.service",
			skipped: map[string]string{leadsNowhere: "d/db d/loop"},
		},
		{
			name: "files that look like units are named",
			files: []string{"d/a.service", "d/extra.SERVICE", "d/x.service.txt", "d/x.service~", "d/one copy.service", "d/units.d/x.service",
				"d/.b.service", "d/.old/c.timer", "d/override.conf", "d/a.d/o.conf", "d/b.servcie", "d/gone.service.d/o.conf", "d/timer.d/o.conf"},
			units: "d/a.service",
			skipped: map[string]string{
				NotUnitNames: "d/extra.SERVICE d/one copy.service d/x.service.txt d/x.service~",
				inDotD:       "d/units.d/x.service",
				hidden:       "d/.b.service d/.old/c.timer",
				misplaced:    "d/b.servcie d/override.conf d/a.d/o.conf",
				orphaned:     "d/gone.service.d/o.conf d/timer.d/o.conf",
			},
		},
		{
			name:  "other files are not",
			files: []string{"d/a.service", "d/README.md", "d/conf.d/site.conf=server {}", "d/Makefile=all:", "d/.git/refs/x.service", "d/.a.service.swp", "d/.#a.service->x"},
			units: "d/a.service",
		},
		{
			name: "a copy of /etc/systemd/system",
			files: []string{"d/a.service=" + service + "[Install]\nAlias=b.service", "d/b.service->a.service", "d/twin.service->a.service", "d/getty@.service",
				"d/sshd.service->/lib/systemd/system/none.service", "d/off.service->/dev/null",
				"d/multi-user.target.wants/a.service->/etc/systemd/system/a.service", "d/multi-user.target.wants/getty@1.service->/etc/systemd/system/getty@.service"},
			units:   "d/a.service d/getty@.service d/twin.service d/getty@1.service",
			skipped: map[string]string{alias: "d/b.service d/sshd.service", masked: "d/off.service", enabling: "d/multi-user.target.wants/a.service"},
		},
		{
			name:    "the files of a unit are no units",
			files:   []string{"d/os.container" + mounts + "./conf:/c:ro\nVolume=./y.service:/y:ro", "d/conf/deep/x.service", "d/conf/x.service.d/a.conf", "d/y.service"},
			units:   "d/os.container",
			skipped: map[string]string{"these are bundled with d/os.container as its files": "d/conf/deep/x.service d/y.service"},
		},
		{
			name:  "unless the whole directory travels",
			files: []string{"d/os.container" + mounts + ".:/c:ro", "d/sub/x.service"},
			units: "d/os.container d/sub/x.service",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lay(t, tt.files...)
			got, err := List([]string{"d"}, true, nil)
			if units := strings.Join(got.Files["d"], " "); err != nil || units != tt.units {
				t.Errorf("units %s, %v; want %s", units, err, tt.units)
			}
			skipped := map[string]string{}
			for why, files := range got.Skipped {
				skipped[why] = strings.Join(files, " ")
			}
			if !maps.Equal(skipped, tt.skipped) {
				t.Errorf("skipped %q, want %q", skipped, tt.skipped)
			}
		})
	}
}

func TestListOfWhatAShellExpanded(t *testing.T) {
	lay(t, "os.container=[Container]\nImage=os\nVolume=./conf:/c:ro", "conf/a", "os.service.d/a.conf=", "gone.service.d/a.conf", "empty/a=")
	got, err := List([]string{"conf", "gone.service.d", "os.container", "os.service.d"}, true, nil)
	if want := "map[" + orphaned + ":[gone.service.d/a.conf]]"; err != nil || fmt.Sprint(got.Skipped) != want {
		t.Errorf("%v, %v; want %s", got.Skipped, err, want)
	}
	if _, err := List([]string{"os.container", "empty"}, true, nil); err == nil {
		t.Error("a directory without units is no error")
	}
}

func TestDropInsInAnotherDirectoryAreNamed(t *testing.T) {
	lay(t, "d/a.service", "d/service.d/a.conf", "d/db/db.service", "d/web/web.service", "d/web/service.d->../service.d")
	got, err := List([]string{"d"}, true, nil)
	if err != nil || len(got.Notes) == 0 || !strings.HasPrefix(got.Notes[0], "d/service.d applies only to the units in its directory, not to d/db/db.service;") {
		t.Errorf("%q, %v", got.Notes, err)
	}
}

func TestDropInDirectories(t *testing.T) {
	for _, tt := range []struct{ file, name, want string }{
		{"a-b-c.timer", "a-b-c.timer", "[[a-b-c.timer.d a-b-.timer.d a-.timer.d timer.d]]"},
		{"-.mount", "-.mount", "[[-.mount.d mount.d]]"},
		{"a-b@.service", "a-b@x-y.service", "[[a-b@x-y.service.d a-b@.service.d a-.service.d a-@x-y.service.d a-@.service.d service.d]]"},
		{"a@.container", "a@1.service", "[[a@1.container.d a@.container.d container.d] [a@1.service.d a@.service.d service.d]]"},
		{"a-b.volume", "a-b-volume.service", "[[a-b.volume.d a-.volume.d volume.d] [a-b-volume.service.d a-b-.service.d a-.service.d service.d]]"},
	} {
		if got := fmt.Sprint(DropInDirectories(tt.file, unit.Name(tt.name))); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestReadKnowsTheFileOfEachLine(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		lay(t, "a.service=[Service]"+end+"ExecStart=/bin/true \\"+end, "a.service.d/1.conf=\ufeff[Service]"+end+"Nice=1", "a.service.d/2.conf="+end+"[Service]"+end+"User=x"+end+end,
			"a.service.d/3.conf->/dev/null", "service.d/3.conf=[Service]\nGroup=masked", "service.d/4.conf=[Unit]\nAfter=b.service")
		text, origin, err := Layers(nil).Read("a.service", "a.service")
		if err != nil {
			t.Fatal(err)
		}
		f, err := unit.Parse("a.service", text)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		f.Each(func(_, key string, v unit.Value) {
			file, line := origin.At(v.Line)
			got = append(got, fmt.Sprintf("%s %s:%d", key, file, line))
		})
		if want := []string{"ExecStart :2", "Nice a.service.d/1.conf:2", "User a.service.d/2.conf:3", "After service.d/4.conf:2"}; !slices.Equal(got, want) {
			t.Errorf("line end %q: %q, want %q", end, got, want)
		}
	}
}

// The mark of a unit's own file counts for its hash, and so must stay.
func TestByteOrderMarks(t *testing.T) {
	lay(t, "a.service=\ufeff[Unit]", "a.service.d/1.conf=\xfe\xff\x00[\x00A\x00]", "a.service.d/2.conf=\ufeff[B]")
	text, _, err := Layers(nil).Read("a.service", "a.service")
	want := "\ufeff[Unit]\n\n# a.service.d/1.conf\n[A]\n\n# a.service.d/2.conf\n[B]"
	if err != nil || string(text) != want {
		t.Errorf("%q, %v; want %q", text, err, want)
	}
}

func TestReadRefusesWhatIsNoSmallFile(t *testing.T) {
	half := "=#" + strings.Repeat("x", unit.FileMax/2)
	lay(t, "zero.service->/dev/zero", "huge.service", "pipe.service", "pipe.service.d/a=", "sum.service", "sum.service.d/1.conf"+half, "sum.service.d/2.conf"+half,
		"lost.service", "lost.service.d/a.conf->gone", "far.service", "far.service.d->gone")
	if err := syscall.Mkfifo("pipe.service.d/a.conf", 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate("huge.service", 1<<36); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		"zero.service": "not-regular-file",
		"huge.service": "unit-file-has-at-most 1048576",
		"pipe.service": "not-regular-file-2 pipe.service.d/a.conf",
		"sum.service":  "with-its-drop-ins-up sum.service.d/2.conf",
		"lost.service": "link-to-gone lost.service.d/a.conf",
		"far.service":  "link-to-gone-2 far.service.d",
	} {
		if _, _, err := Layers(nil).Read(file, unit.Name(file)); !golden.Matches(t, err, want) {
			t.Errorf("%s: %v, want %s", file, err, want)
		}
	}
}

// Allocations stand for the work, since they don't depend on the machine's load.
func TestListIsLinear(t *testing.T) {
	work := func(n int) float64 {
		var files, dirs []string
		for i := range n {
			dir, template := fmt.Sprintf("s%d", i), fmt.Sprintf("flat/t%d@", i)
			dirs = append(dirs, dir)
			files = append(files, dir+"/"+dir+"@.service", dir+"/service.d/a.conf", dir+"/"+dir+"@.service.d/b.conf",
				template+".service="+service+"[X-Cluster]\nInstances=2", template+"2.service.d/a.conf")
		}
		lay(t, files...)
		return testing.AllocsPerRun(1, func() {
			if got, err := List(append(dirs, "flat"), true, nil); err != nil || len(got.Files["flat"]) != 2*n || len(got.Notes) != 1 {
				t.Fatalf("%d units, %d notes, %v", len(got.Files["flat"]), len(got.Notes), err)
			}
		})
	}
	if few, many := work(25), work(200); many > 9*few {
		t.Errorf("8 times the units take %.1f times the allocations", many/few)
	}
}

func TestANameThatIsTooLongIsToldTheLimit(t *testing.T) {
	dir := t.TempDir()
	name := strings.Repeat("a", 233) + ".service"
	if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := List([]string{dir}, false, nil); err == nil || !strings.Contains(err.Error(), "240") {
		t.Errorf("got %v", err)
	}
}

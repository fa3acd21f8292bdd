package container

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func withPrograms(lines string) (src []byte, places *strings.Replacer) {
	image := func(digit string) string { return bundle.ProgramRegistry + "/x@sha256:" + strings.Repeat(digit, 64) }
	app := bundle.File{Path: "app", Image: image("a"), Arch: bundle.AnyArch}
	shop := bundle.File{Path: "shop", Image: image("b"), Arch: "arm64"}
	env := bundle.File{Path: "shop.env", Mode: 0o600, Hash: unit.HashOf(nil)}
	src = bundle.Append([]byte("[Service]\nType=oneshot\nExecStart=/bin/true\n"+lines+"\n"), []bundle.File{app, shop, env})
	return src, strings.NewReplacer("APP", app.Root(), "SHOP", shop.Root(), "FILES", bundle.DirOf(unit.HashOf(src)))
}

func problemsWithPrograms(t *testing.T, name unit.Name, src []byte) error {
	t.Helper()
	f, err := unit.Parse(string(name), src)
	if err != nil {
		t.Fatal(err)
	}
	return unit.Errors(Check(name, f, unit.CheckOptions{}))
}

func TestProgramsGetTheirPlaces(t *testing.T) {
	for lines, want := range map[string]string{
		"ExecStart=./shop ./argument":                   "ExecStart=SHOP/shop ./argument",
		"ExecStopPost = -+./shop":                       "ExecStopPost = -+SHOP/shop",
		`ExecStart="@./app/a b" name`:                   `ExecStart="@APP/app/a b" name`,
		"ExecStart=\\\n  ./%N \\\n  --flag":             "ExecStart=\\\n  SHOP/%N \\\n  --flag",
		"WorkingDirectory=-./app/":                      "WorkingDirectory=-APP/app/",
		"ExecReload=./shop\nEnvironmentFile=./shop.env": "ExecReload=SHOP/shop\nEnvironmentFile=FILES/shop.env",
	} {
		src, places := withPrograms(lines)
		l, err := Load("shop.service", src)
		if err != nil {
			t.Fatal(err)
		}
		if string(l.Text) != strings.Replace(string(src), lines, places.Replace(want), 1) {
			t.Errorf("%s: systemd gets %s", lines, l.Text)
		}
		if back, ok := Source(l.Text); !ok || string(back) != string(src) {
			t.Errorf("%s: comes back as %v, %s", lines, ok, back)
		}
		if err := problemsWithPrograms(t, "shop.service", src); err != nil {
			t.Errorf("%s: %v", lines, err)
		}
	}
}

func TestProgramsThatCantTravel(t *testing.T) {
	for line, want := range map[string]string{
		"ExecStart=./other":       "was not sent",
		"ExecStart=./shop.env":    "was not sent",
		"ExecStart=./application": "was not sent",
		"ExecStart=./../shop":     "is not in the directory",
		"ExecStart=./app/../shop": "is not written plainly",
		"ExecStart=./app/%i":      "depends on the instance",
		"ExecStart=./shop " + bundle.ProgramsDir + "/" + strings.Repeat("b", 64): "changes with each version",
	} {
		src, _ := withPrograms(line)
		if err := problemsWithPrograms(t, "shop@.service", src); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

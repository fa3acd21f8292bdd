package store

import (
	"os"
	"testing"
)

func TestKeptLayerLastsForOneVersionAndImage(t *testing.T) {
	d := New(t.TempDir(), t.TempDir())
	if err := d.makeDirs(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		why, unit, version, image string
		kept                      bool
	}{
		{"the first start", "a.service", "1", "x", false},
		{"another replica", "b.service", "1", "x", false},
		{"a restart", "a.service", "1", "x", true},
		{"a new image", "a.service", "1", "y", false},
		{"a new version", "a.service", "2", "y", false},
		{"a rollback", "a.service", "1", "y", false},
	} {
		dir := d.KeptLayers().Dir(c.unit, c.version, []string{c.image})
		if _, err := d.KeptLayers().Make(dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(dir+"/upper/own", 0o755); os.IsExist(err) != c.kept {
			t.Errorf("%s: mkdir gives %v; want the files kept: %t", c.why, err, c.kept)
		}
		if err := os.Remove(dir + "/work"); err != nil { // as after a power cut
			t.Errorf("%s: %v", c.why, err)
		}
	}
	if err := d.KeptLayers().Remove("../kept/b.service"); err == nil {
		t.Error("a path was taken for a unit")
	}
	if err := d.KeptLayers().Remove("a.service"); err != nil {
		t.Fatal(err)
	}
	units, _ := d.KeptLayers().Units()
	trash, _ := os.ReadDir(d.Path("trash"))
	if len(units) != 1 || units[0] != "b.service" || len(trash) > 0 {
		t.Errorf("%v have layers, and the trash has %v", units, trash)
	}
}

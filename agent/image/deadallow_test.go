package image

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAnAllowThatNeverMatchesIsSkipped(t *testing.T) {
	for lines, isSkipped := range map[string]bool{
		"Allow=a.example\nAllow=b.example/x:1": true,
		"Allow=a.example\nBlock=a.example/x:1": false,
		"Allow=b.example/x:1":                  false, // without the line, all images would be allowed
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "policy.conf")
		must(t, os.WriteFile(file, []byte("[Policy]\n"+lines), 0o644))
		p, err := PolicyInForce(file, dir)
		if (err == nil) != isSkipped {
			t.Errorf("%q: %v", lines, err)
		}
		if err != nil {
			continue
		}
		for name, isAllowed := range map[string]bool{"a.example/x": true, "b.example/x:1": false} {
			ref, err := ParseReference(name)
			must(t, err)
			if err := p.Check(ref); (err == nil) != isAllowed || p.Mistake == nil {
				t.Errorf("%q, %s: %v, with the warning %v", lines, name, err, p.Mistake)
			}
		}
	}
}

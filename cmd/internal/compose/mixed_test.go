package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestSplitUnits(t *testing.T) {
	t.Chdir(t.TempDir())
	p := Project{Files: []File{{Path: "own/web.container", Mode: 0o644, Content: []byte("[Container]\nImage=a\nVolume=./a.yaml:/a.yaml:ro\n")}}}
	for file := range strings.FieldsSeq("shop/compose.yaml shop/prod.yaml both/compose.yaml both/a.timer units/a.service own/a.yaml empty/README") {
		p.Files = append(p.Files, File{Path: file, Mode: 0o644})
	}
	if err := p.Write("."); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"shop/compose.yaml units/a.service":      "[shop/compose.yaml] [units/a.service]",
		"shop/compose.yaml shop/prod.yaml units": "[shop/compose.yaml shop/prod.yaml] [units]",
		"shop units both/a.timer":                "[shop] [units both/a.timer]",
		"both/compose.yaml both":                 "[both/compose.yaml] [both]",
		"both":                                   "[both] []",
		"both units":                             "[both units] []",
		"empty units":                            "[empty units] []",
		"units shop/compose.yaml":                "[units shop/compose.yaml] []",
		"own/a.yaml own/web.container":           "[own/a.yaml own/web.container] []",
	} {
		if got := fmt.Sprint(SplitUnits(strings.Fields(args))); got != want {
			t.Errorf("%s: got %s, want %s", args, got, want)
		}
	}
}

package convert

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

func TestSurprisingMountsAreNamed(t *testing.T) {
	for _, c := range []struct{ name, keys, cluster, want string }{
		{"renamed volume", "volumes: [store:/d]", "shop_old", "shop_old is not mounted, and does not move to the new shop_store"},
		{"renamed path", "volumes: [./db:/d]", "shop_path.data", "shop_path.data is not mounted"},
		{"renamed service", "volumes: [/d]", "shop_service.old.d", "shop_service.old.d is not mounted"},
		{"nothing new", "volumes: [store:/d]", "shop_old shop_store", ""},
		{"another project", "volumes: [store:/d]", "shopping_old", ""},
		{"one letter", "volumes: [s:/d]", "", "takes s: for a drive"},
		{"missing path of a user", "user: '1000:1000', volumes: [./db:/d]", "", "the user 1000 can't write"},
		{"missing path with its volume", "user: '1000', volumes: [./db:/d]", "shop_path.db", ""},
		{"missing path of root", "user: '0:0', volumes: [./db:/d]", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "compose.yaml")
			if err := os.WriteFile(file, []byte("services: {app: {image: busybox, "+c.keys+"}}\nvolumes: {store: {}}\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			p := Project(t.Context(), compose.Request{Files: []string{file}, Name: "shop", Volumes: strings.Fields(c.cluster)})
			if said := strings.Join(slices.Concat(p.Warnings, p.Errors), "\n"); !strings.Contains(said, c.want) || c.want == "" && said != "" {
				t.Errorf("got %q, want %q", said, c.want)
			}
		})
	}
}

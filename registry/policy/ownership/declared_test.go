package ownership

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func put(key string, m registry.Message) registry.Op {
	return registry.Op{Key: key, Value: registry.Encode(m)}
}

func TestWhoOwnsADeclaredVolume(t *testing.T) {
	exists := put(registry.VolumeKey("m1", "data"), &registry.Volume{})
	givenTo := func(set string) registry.Op { return put(registry.VolumeOwnerKey("data"), &registry.Owner{Set: set}) }
	ofBlog := put(registry.DeclaredDataKey("blog"), &registry.DeclaredData{Volumes: []string{"data"}})
	externalToBlog := put(registry.DeclaredDataKey("blog"), &registry.DeclaredData{ExternalVolumes: []string{"data"}})
	deployed := put(registry.DeployedKey("shop"), &registry.Owner{Set: "shop"})
	type records = []registry.Op
	for _, tt := range []struct {
		about, declared      string
		records              records
		operators, deployers bool // their declaration makes shop the owner
	}{
		{"it is new", "data", nil, true, true},
		{"it was imported", "data", records{exists}, true, false},
		{"it was granted to the application", "data", records{exists, givenTo("shop")}, true, true},
		{"another application has created it", "data", records{exists, givenTo("blog")}, false, false},
		{"that set calls it external", "data", records{exists, givenTo("blog"), externalToBlog}, true, false},
		{"another application has declared it", "data", records{exists, givenTo("shop"), ofBlog}, false, false},
		{"that has led to nothing", "data", records{ofBlog}, true, true},
		{"a pattern, and the application's volume", "d*", records{deployed, exists, givenTo("shop")}, true, true},
		{"a pattern, and an imported volume", "d*", records{deployed, exists}, false, false},
		{"a pattern, and another set's volume", "d*", records{exists, ofBlog}, false, false},
	} {
		for byDeployer, want := range map[bool]bool{false: tt.operators, true: tt.deployers} {
			asked := &registry.DeclaredData{Volumes: []string{tt.declared}}
			_, ops := Declare(viewOf(t, tt.records), "shop", asked, byDeployer)
			after := slices.DeleteFunc(slices.Clone(tt.records), func(old registry.Op) bool {
				return slices.ContainsFunc(ops, func(op registry.Op) bool { return op.Key == old.Key || op.Delete.From == old.Key })
			})
			view := viewOf(t, append(after, ops...))
			if got := DeclaredBy(view, "shop").OwnsVolume("data"); got != want {
				t.Errorf("%s, by a deployer: %t: the set owns it: %t", tt.about, byDeployer, got)
			}
			if _, again := Declare(view, "shop", asked, byDeployer); len(again) > 0 {
				t.Errorf("%s: the same declaration writes %v", tt.about, again)
			}
		}
	}
}

func TestAStateDirectoryOwnsItsVolume(t *testing.T) {
	_, ops := Declare(viewOf(t, nil), "shop", &registry.DeclaredData{Volumes: []string{"/var/lib/shop-*"}}, false)
	declared := DeclaredBy(viewOf(t, ops), "shop")
	if !declared.OwnsVolume("state.shop-1") || declared.OwnsVolume("shop-1") {
		t.Errorf("the record is %v", declared.record)
	}
}

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

func digestOfDigit(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

func (r *rig) hasPush(set, name, digit string) {
	r.put(registry.ImageRecordsPrefix+set+digit, &registry.Image{Name: name, Set: set, Digest: digestOfDigit(digit), Copies: 1, Number: 1})
}

// verdictOn says whether an apply is refused or warned of with some words.
func verdictOn(words string, notes []string, err error) string {
	switch {
	case err != nil && strings.Contains(err.Error(), words) && !strings.Contains(err.Error(), "hidden"):
		return fmt.Sprint("exit ", api.ExitCode(err))
	case err != nil:
		return err.Error()
	case strings.Contains(strings.Join(notes, "\n"), words):
		return "warns"
	}
	return "ok"
}

func TestWhichImagesADeployerMayRun(t *testing.T) {
	const private = "r.example/bank/app:1"
	r := newRig(t)
	r.servesToAll()
	r.hasPush("shop", "docker.io/library/own:1", "1")
	r.hasPush("shop", "r.example/bank/decoy:1", "2")
	r.hasPush("shop", "docker.io/library/db:latest", "3")
	r.hasPush("", "docker.io/library/common:1", "4")
	r.hasPush("staging", "docker.io/library/tested:1", "5")
	r.hasPush("hidden", "docker.io/library/secret:1", "6")
	r.hasPush("", "program.invalid/payroll:1", "7")
	ci := r.deployer("shop", "staging")
	for i, tt := range []struct {
		about, image, lines, pin string
		open, isolated           string
	}{
		{"its own push", "own:1", "", "", "ok", "ok"},
		{"by digest", "own@" + digestOfDigit("1"), "", "", "ok", "ok"},
		{"with a name like an ID", "db", "", "", "ok", "ok"},
		{"a push for all", "common:1", "", "", "ok", "ok"},
		{"a push for its other set", "tested@" + digestOfDigit("5"), "", "", "ok", "ok"},
		{"a granted image", "r.example/shop/web:1", "", "", "ok", "ok"},
		{"with a digest", "r.example/shop/web:1", "", "9", "ok", "ok"},
		{"another's push by digest", "secret@" + digestOfDigit("6"), "", "", "exit 5", "exit 5"},
		{"a unit's program", "program.invalid/payroll:1", "", "", "exit 5", "exit 5"},
		{"a unit's program by digest", "program.invalid/payroll@" + digestOfDigit("7"), "", "", "exit 5", "exit 5"},
		{"under a granted name", "r.example/shop/web@" + digestOfDigit("6"), "", "", "exit 5", "exit 5"},
		{"as the digest of its own name", "own:1", "", "6", "exit 5", "exit 5"},
		{"as a second digest", "own@" + digestOfDigit("1"), "", "6", "exit 5", "exit 5"},
		{"behind a second digest", "secret@" + digestOfDigit("6"), "", "1", "exit 5", "exit 5"},
		{"mounted", "own:1", "Mount=type=image,target=/x,source=secret@" + digestOfDigit("6"), "", "exit 5", "exit 5"},
		{"the beginning of an ID", "3f", "Pull=never", "", "exit 5", "exit 5"},
		{"with its algorithm", "sha256:3f9c", "Pull=never", "", "exit 5", "exit 5"},
		{"with the machine's login", private, "", "", "warns", "exit 5"},
		{"from the cache", private, "Pull=never", "", "warns", "exit 5"},
		{"with a digest that isn't used", private, "Pull=never", "1", "warns", "exit 5"},
		{"mounted from the cache", "r.example/shop/web", "Pull=never\nMount=type=image,target=/x,source=" + private, "", "warns", "exit 5"},
		{"from the cache, by the name of its push", "r.example/bank/decoy:1", "Pull=never", "", "warns", "exit 5"},
		{"another digest of that name", "r.example/bank/decoy:1", "", "9", "warns", "exit 5"},
	} {
		for isolated, want := range map[bool]string{false: tt.open, true: tt.isolated} {
			r.put(registry.GrantKey("shop"), &registry.Grant{Isolated: isolated, Images: []string{"r.example/shop/*", "docker.io/library/s*"}})
			a := intoSet("shop", fmt.Sprintf("shop-%d-%v.service", i, isolated), "[Container]\nUserNS=auto\nNetwork=none\nImage="+tt.image+"\n"+tt.lines+"\n")
			if tt.pin != "" {
				r.mustApplyAll(a)
				a = api.Apply{Changes: []api.Change{{Name: a.Changes[0].Name, Images: map[string]string{tt.image: digestOfDigit(tt.pin)}}}}
			}
			applied, err := ci.Apply(r.ctx, a)
			if got := verdictOn(": the image ", applied.Notes, err); got != want {
				t.Errorf("%s (isolated: %v): got %q, want %q", tt.about, isolated, got, want)
			}
		}
	}
}

func TestADryRunDoesNotRefuseAnImageThatIsStillToBeBuilt(t *testing.T) {
	r := newRig(t)
	r.servesToAll()
	r.put(registry.GrantKey("shop"), &registry.Grant{Isolated: true})
	applied, err := r.deployer("shop").DryRunApply(r.ctx, intoSet("shop", "shop-web.service", confinedBase+"Network=none\n"))
	if got := verdictOn("unless this apply builds it", applied.Notes, err); got != "warns" {
		t.Errorf("got %q", got)
	}
}

func TestAnotherSetsPushDoesNotPreventARollback(t *testing.T) {
	r := newRig(t)
	pin := func(digit string) api.Apply {
		return api.Apply{Changes: []api.Change{{Name: "web.service", Images: map[string]string{"busybox": digestOfDigit(digit)}}}}
	}
	r.mustApplyAll(intoSet("shop", "web.service", confinedBase), pin("1"), pin("2"))
	r.hasPush("hidden", "docker.io/library/busybox:latest", "1")
	_, err := r.deployer("shop").Apply(r.ctx, pin("1"))
	must(t, err)
}

func TestADeployerTakesNothingHandMade(t *testing.T) {
	const box = confinedBase + "Network=none\n"
	r := newRig(t)
	r.machine(machineB, "beta", "") // which is down
	r.put(registry.VolumeOwnerKey("granted-made-on-A"), &registry.Owner{Set: "shop"})
	r.mustApplyAll(intoSet("shop", "shop-old.service", box+"ContainerName=shop-old-made-on-A\n"), intoSet("shop", "shop-part@.service", box+"ContainerName=%i-box\nVolume=%i:/x\n"))
	ci := r.deployer("shop")
	for _, tt := range []struct {
		about       string
		isolated    bool
		request     api.Apply
		words, want string
	}{
		{"a volume", false, intoSet("shop", "shop-a.service", box+"Volume=made-on-A:/x\n"), "alpha has a volume made-on-A", "exit 5"},
		{"by a file", false, intoSet("shop", "made-on-A-volume.service", "[Volume]\n"), "--volume systemd-made-on-A", "exit 5"},
		{"by an instance", false, api.Apply{Changes: []api.Change{{Name: "shop-part@made-on-A.service"}}}, "has a volume", "exit 5"},
		{"a network", false, intoSet("shop", "shop-network.service", "[Network]\nNetworkName=made-on-A\n"), "has a network", "exit 5"},
		{"a container", false, intoSet("shop", "shop-a.service", box+"ContainerName=made-on-A\n"), "has a container", "exit 5"},
		{"by its default name", false, intoSet("shop", "made-on-A.service", box), "has a container systemd-made-on-A", "exit 5"},
		{"a granted volume", true, intoSet("shop", "shop-b.service", box+"Volume=granted-made-on-A:/x\n"), "by hand", "ok"},
		{"a name that the unit has", true, intoSet("shop", "shop-old.service", box+"ContainerName=shop-old-made-on-A\nExec=true\n"), "by hand", "ok"},
		{"a new volume while a machine can't say", true, intoSet("shop", "shop-c.service", box+"Volume=shop-new:/x\n"), "by hand: machine beta", "exit 5"},
		{"in an application that is not isolated", false, intoSet("shop", "shop-c.service", box+"Volume=shop-new:/x\n"), "by hand: machine beta", "warns"},
	} {
		r.put(registry.GrantKey("shop"), &registry.Grant{Isolated: tt.isolated, Images: []string{"**"}})
		planned, err := ci.DryRunApply(r.ctx, tt.request)
		dry := verdictOn(tt.words, planned.Notes, err)
		applied, err := ci.Apply(r.ctx, tt.request)
		if got := verdictOn(tt.words, applied.Notes, err); got != tt.want || dry != tt.want {
			t.Errorf("%s: got %q, and %q in a dry run; want %q", tt.about, got, dry, tt.want)
		}
	}
	if owner := r.volumeOwner("made-on-A"); owner != "" {
		t.Errorf("the refused volume belongs to %s", owner)
	}
}

func TestImagesAreGrantedByPattern(t *testing.T) {
	r := newPolicyRig(t)
	r.servesToAll()
	runs := func(image string) string {
		return r.applies(r.ci, intoSet("shop", "shop-web.service", "[Container]\nUserNS=auto\nNetwork=none\nImage="+image+"\n"))
	}
	r.mustAllow(appcalls.Policy{Isolated: true})
	r.expect("before the grant", runs("busybox:1"), "5 clusterctl grant --set shop --run-image docker.io/library/busybox")
	r.expect("a name without its registry", r.allow(appcalls.Policy{RunImages: []string{"busybox"}}), "2 is not a registry")
	r.expect("a tag", r.allow(appcalls.Policy{RunImages: []string{"r.example", "r.example/app:1"}}), "2 applies to all tags")
	r.expect("after a refused grant", runs("r.example/app:1"), "5 neither pushed nor granted")
	r.mustAllow(appcalls.Policy{RunImages: []string{"docker.io/library/busybox", "R.example"}})
	r.expect("as advised", runs("busybox:1"), "0 !the image")
	r.expect("a whole registry", runs("r.example/team/app:1"), "0 !the image")
	r.expect("a longer name", runs("busybox2"), "5 neither pushed nor granted")
	_, err := rpc.Do(r.ctx, r.client, appcalls.RemoveGrantCall,
		appcalls.GrantRemoval{Set: "shop", Policy: appcalls.Policy{RunImages: []string{"r.example"}}})
	must(t, err)
	r.expect("a unit keeps its image", runs("r.example/team/app:1"), "0")
	r.expect("and gets no other", runs("r.example/team/app:2"), "5 neither pushed nor granted")
}

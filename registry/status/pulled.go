package status

import (
	"cmp"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// IsPulledTag says that a record only notes which digest a tag had when a set last pulled it. No
// machine keeps an image for it.
func IsPulledTag(i *registry.Image) bool { return !i.IsPushed() && len(i.AheadOn) == 0 }

// PulledTag returns the record of a set's last pull of an image, or nil.
func (im *Images) PulledTag(set, image string) *registry.Image {
	ref, err := run.ParseImage(image)
	if err != nil || !im.HasPushedOrPulled() {
		return nil
	}
	return im.pushed[pushedName{set: set, name: ref.String(), pulled: true}]
}

// FailedPull returns the failure of a pulled image; nil if there is none, or it was pulled again since.
func (im *Images) FailedPull(pull *registry.Image) *registry.FailedImage {
	for _, f := range registry.Lookup[registry.Set](im.view, registry.SetKey(pull.GetSet())).GetFailedImages() {
		if f.Digest == pull.GetDigest() && f.RequestedUnixMs >= pull.GetAddedUnixMs() {
			return f
		}
	}
	return nil
}

// LatestDigest returns the digest that the next apply gives to an image of a unit: that of the latest
// push, or else of the set's last pull. It is empty if there is neither. u is the unit's record, if any.
func (im *Images) LatestDigest(set, image string, name unit.Name, u *registry.Unit) string {
	if pushed := im.Pushed(set, image); pushed != nil {
		return pushed.Digest
	}
	pull := im.PulledTag(set, image)
	if pull == nil {
		return ""
	}
	if u.GetFile() == "" || u.Target == registry.Target_GONE {
		u = im.units.Template(name) // a further instance runs what the others run
	}
	own := registry.Pinned(u)[image]
	if own == pull.Digest || own != "" && choseSince(u, image, pull) {
		return own
	}
	if failed := im.FailedPull(pull); failed != nil { // no unit gets it, until it is pulled again
		return cmp.Or(own, failed.Before)
	}
	return pull.Digest
}

// choseSince says that a unit got its digest after a pull, as by a rollback or by auto-update. The
// return from a failed release doesn't count: other units of that release never had their turn, and
// they must not get the image without this one, which may be their migration.
func choseSince(u *registry.Unit, image string, pull *registry.Image) bool {
	for _, v := range u.History {
		switch {
		case v.Failed != "" && v.Images[image] == pull.Digest:
			return false
		case v.Failed != "":
		case v.Images[image] != u.Images[image]:
			return true
		case v.SubmittedUnixMs <= pull.AddedUnixMs:
			return false
		}
	}
	return true
}

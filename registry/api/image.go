package api

import (
	"encoding/json"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// The calls about the cluster's images.
var (
	ImagesCall = Call[None, Images]{Method: "GET", Path: "/images", Allow: ForViewers | ForDeployers,
		Summary: "The pushed images, and those of units"}
	ScarceImagesCall = Call[None, Images]{Method: "GET", Path: "/images/scarce", Allow: ForViewers | ForDeployers,
		Summary: "The pushed images that have no copy within reach, or too few because image hosts fail"}
	PlanImagePushCall = Call[ImagePush, ImagePushPlan]{Method: "POST", Path: "/images/push/plan", Allow: ForOperators | ForDeployers,
		Summary: "Choose the machine that receives an image, and list the layers that it lacks"}
	PushImageCall = Call[ImagePush, None]{Method: "POST", Path: "/images/push", Allow: ForOperators | ForDeployers, Upgrade: ExecProtocol,
		Audit: "image pushed", Summary: "Add an image to the cluster; its parcel is sent as the session's input"}
	PullImageCall = Call[ImagePull, Image]{Method: "POST", Path: "/images/pull", Allow: ForOperators,
		Audit: "image ordered ahead", Summary: "Have machines pull an image before a unit needs it"}
	RemoveImageCall = Call[ImageRemoval, Images]{Method: "POST", Path: "/images/remove", Allow: ForOperators | ForDeployers,
		Audit: "image removed", Summary: "Remove a pushed image, or end the keeping of one that was pulled ahead"}
	ImageVolumesCall = Call[ImageQuery, ImageVolumes]{Method: "POST", Path: "/images/volumes", Allow: ForOperators | ForDeployers,
		Summary: "The paths that an image declares with VOLUME; no layer is pulled"}
	LookUpTagCall = Call[ImageTag, ImageTag]{Method: "POST", Path: "/images/tags/look-up", Allow: ForOperators | ForDeployers,
		Summary: "The digest that a tag has at its image registry; none for a pushed image"}
	RecordTagCall = Call[ImageTag, None]{Method: "POST", Path: "/images/tags", Allow: ForOperators | ForDeployers,
		Audit: "tag pulled", Summary: "Record the digest that an application's units get for a tag in their next release"}
)

// The limits of pushed images.
const (
	ImageCopiesDefault = 2
	ImageCopiesMax     = 10
	// ImageKeepDefault is how long an image stays while no unit names it.
	ImageKeepDefault = 24 * time.Hour
	// ImageTakersMax is to how many machines one gives images at a time.
	ImageTakersMax = 4
)

// The origins of an image.
const (
	ImagePushed   = "pushed"
	ImageReplaced = "replaced" // it was pushed, and then another one under its name
	ImageAhead    = "ahead"    // it is pulled ahead of a release
	ImagePulled   = "registry"
)

// Image is an image that the cluster keeps, or that units have.
type Image struct {
	Name     string       `json:"name"`
	Digest   string       `json:"digest,omitempty"`
	Origin   string       `json:"origin"`
	Set      string       `json:"set,omitempty"`
	Build    string       `json:"build,omitempty"`  // as in ImagePush
	Bytes    uint64       `json:"bytes,omitempty"`  // unpacked; 0: not known
	Copies   int          `json:"copies,omitempty"` // how many keepers it is to have
	Machines []ImagePlace `json:"machines"`
	Units    []unit.Name  `json:"units"`            // whose present or earlier versions have it
	Expires  time.Time    `json:"expires,omitzero"` // when it is removed, unless a unit names it
}

// Reachable is how many machines within reach have the image.
func (i Image) Reachable() (n int) {
	for _, m := range i.Machines {
		if m.Has && m.Problem == "" {
			n++
		}
	}
	return n
}

// ImagePlace is a machine that has an image, or is to keep it.
type ImagePlace struct {
	MachineName
	Has     bool   `json:"has"`
	Keeps   bool   `json:"keeps,omitempty"` // whether a unit there needs it or not
	Problem string `json:"problem,omitempty"`
}

// Images is a list, as Units is.
type Images struct {
	Images []Image       `json:"images"`
	Stale  time.Duration `json:"staleNanoseconds,omitempty"`
	// Architecture is that of most machines. A deployer can't list them.
	Architecture string `json:"architecture,omitempty"`
}

// ImagePush describes an image that is being pushed.
type ImagePush struct {
	Name         string        `json:"name"`
	Set          string        `json:"set,omitempty"` // a deployer with one set may leave it out
	Digest       string        `json:"digest"`
	Architecture string        `json:"architecture"`
	Copies       int           `json:"copies"`
	Keep         time.Duration `json:"keepNanoseconds"`
	Build        string        `json:"build,omitempty"` // the hash of the context, Containerfile and arguments of a .build file
	// Layers are its diffIDs, for a plan. Machine is the plan's, for the push.
	Layers  []string           `json:"layers,omitempty"`
	Machine apitypes.MachineID `json:"machine,omitempty"`
}

// ImagePushPlan says what a push must send.
type ImagePushPlan struct {
	Machine apitypes.MachineID `json:"machine"`
	Set     string             `json:"set,omitempty"`
	Lacks   []string           `json:"lacks"`
	Copies  int                `json:"copies"` // fewer than were asked for, if fewer machines can keep it
}

// ImagePull asks that machines pull an image.
type ImagePull struct {
	Name string `json:"name"`
	Set  string `json:"set,omitempty"` // whose pushed image the name may stand for
	// Machines is empty for those whose units have an image of that repository, or all if none has.
	Machines []string      `json:"machines,omitempty"`
	Keep     time.Duration `json:"keepNanoseconds"`
}

// ImageTag is a tag of an image registry, as the units of a set name it.
type ImageTag struct {
	Name   string `json:"name"`
	Set    string `json:"set"`
	Digest string `json:"digest,omitempty"`
}

// ImageTagKeep is how long the digest of a pulled tag stays recorded while no unit of its set names the tag.
const ImageTagKeep = 30 * 24 * time.Hour

// ImageRemoval names the images to remove. Without a digest in Name, it means all of that name.
type ImageRemoval struct {
	Name string `json:"name"`
	Set  string `json:"set,omitempty"`
}

// ImageName is an image in any form of its name.
type ImageName struct {
	Image string `json:"image"`
}

// ImageNeed asks whether a machine needs an image.
type ImageNeed struct {
	Image   string             `json:"image"`
	Machine apitypes.MachineID `json:"machine"`
}

// ImageSources says where a machine can get an image. All is empty if it doesn't need it.
type ImageSources struct {
	// Pushed says that no image registry has it.
	Pushed bool `json:"pushed,omitempty"`
	// Machines are asked before an image registry, in this order.
	Machines []ImageSource `json:"machines,omitempty"`
	// Others may have it from earlier. They are asked when all else has failed.
	Others []ImageSource `json:"others,omitempty"`
	Login  string        `json:"login,omitempty"` // USER:PASSWORD for its image registry
}

// ImageSource is a machine to ask for an image.
type ImageSource struct {
	MachineName
	API    string `json:"api"`
	Coming bool   `json:"coming,omitempty"` // it needs the image, too, and may not have begun its pull
}

// ImageOffer is a machine's answer about an image.
type ImageOffer struct {
	// Description is a parcel's; empty: the machine lacks the image.
	Description json.RawMessage `json:"description,omitempty"`
	// Distance is above 0 while the machine is getting the image: 1 if bytes arrive, or else one
	// more than that of the machine for which it waits.
	Distance int `json:"distance,omitempty"`
}

// ImageLayers names layers by their diffIDs.
type ImageLayers struct {
	Image  string   `json:"image,omitempty"`
	Layers []string `json:"layers"`
}

// ImageQuery names an image as a unit of a set would.
type ImageQuery struct {
	Image   string `json:"image"`
	Set     string `json:"set,omitempty"`
	Offline bool   `json:"offline,omitempty"` // no image registry is asked
}

// ImageVolumes are the paths that an image declares with VOLUME: absolute, clean and sorted.
type ImageVolumes struct {
	Paths []string `json:"paths,omitempty"`
	// Digest is that of the image, if its image registry was asked by a machine that can pull it.
	Digest string `json:"digest,omitempty"`
	// Architectures are those that the image is made for; empty: not known.
	Architectures []string `json:"architectures,omitempty"`
	// MachineArchitectures are those of the cluster's machines, which a deployer can't list.
	MachineArchitectures []string `json:"machineArchitectures,omitempty"`
}

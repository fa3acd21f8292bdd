package registry

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// The keys of images. Machines watch their orders only once ImagesInUseKey exists.
const (
	ImagesPrefix        = "images/"
	ImageRecordsPrefix  = "images/records/"
	ImageMachinesPrefix = "images/machines/"
	LastImageKey        = "images/last"
	ImagesInUseKey      = "cluster/images/used"
)

// GivenUpImagesPrefix has the records of the pushed images that were given up for lack of room, for as
// long as a kept version or release names them.
const GivenUpImagesPrefix = "images/given-up/"

// FactImages says that a machine exchanges images with others; units can't ask for it.
const FactImages = "images"

// The values of FactImages. With Peers=no, a machine exchanges only pushed images.
const (
	ImagesAll    = "all"
	ImagesPushed = "pushed"
)

func ImageKey(id string) string         { return ImageRecordsPrefix + id }
func ImagesOf(m MachineID) string       { return ImageMachinesPrefix + string(m) + "/" }
func ImageOrdersOf(m MachineID) string  { return ImagesOf(m) + "orders/" }
func ImageReportsOf(m MachineID) string { return ImagesOf(m) + "reports/" }

// StandbyImagesOf has the orders for the images that a machine needs as a standby of volumes.
func StandbyImagesOf(m MachineID) string { return ImagesOf(m) + "standby/" }

// StandbyImagePrefix begins the IDs of those orders, and of their reports.
const StandbyImagePrefix = "standby-"

// StandbyImageID is the ID for an image that a dataset names.
func StandbyImageID(image string) string {
	sum := sha256.Sum256([]byte(image))
	return StandbyImagePrefix + hex.EncodeToString(sum[:16])
}

// CutImageKey splits what follows ImageMachinesPrefix in the key of an order or a report.
func CutImageKey(rest string) (m MachineID, id string, isOrder bool) {
	machine, rest, _ := strings.Cut(rest, "/")
	kind, id, _ := strings.Cut(rest, "/")
	return MachineID(machine), id, kind == "orders"
}

// Order is what machines are told of an image.
func (i *Image) Order() *ImageOrder {
	o := &ImageOrder{Version: RecordVersion, Image: i.Name, AddedUnixMs: i.AddedUnixMs}
	if i.Digest != "" && !strings.Contains(i.Name, "@") {
		o.Image += "@" + i.Digest
	}
	return o
}

// IsPushed is false for an image that is pulled ahead, and for nil.
func (i *Image) IsPushed() bool { return i.GetCopies() > 0 }

// LoginSecretPrefix begins the names of the secrets that hold the cluster's logins.
const LoginSecretPrefix = "image-login."

// LoginSecret is the name of the secret with the login for an image registry, as USER:PASSWORD.
func LoginSecret(host string) string {
	return LoginSecretPrefix + strings.NewReplacer(":", "_", "[", "_", "]", "_").Replace(strings.ToLower(host))
}

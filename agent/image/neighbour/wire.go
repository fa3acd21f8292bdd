package neighbour

// SocketName is in clusterd's run directory, and Socket is its usual path. Only root can use it.
const (
	SocketName = "images.sock"
	Socket     = "/run/clusterd/" + SocketName
)

// The paths at the socket. Both take a Request.
const (
	// PullPath is answered with Help. The connection stays open until the pull ends, and meanwhile
	// clusterd tells other machines that the image is coming.
	PullPath = "/pull"
	// ParcelPath is answered with a parcel from the machine in FromHeader. The status 202 says to
	// ask again, and 404 that no machine is left to ask. Both come with a line of text.
	ParcelPath = "/parcel"
	FromHeader = "Clusterd-From"
)

// Request is about one pull.
type Request struct {
	Image string `json:"image,omitempty"` // for a parcel, with its digest
	Pull  string `json:"pull,omitempty"`  // from Help
	// Others also asks the machines that may have the image from earlier.
	Others bool `json:"others,omitempty"`
}

// Help is what the cluster can do for a pull.
type Help struct {
	Pull       string `json:"pull"`
	Pushed     bool   `json:"pushed,omitempty"`     // no image registry has it
	Neighbours bool   `json:"neighbours,omitempty"` // some are to be asked first
	Login      string `json:"login,omitempty"`      // USER:PASSWORD for its image registry
}

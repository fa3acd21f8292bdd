// Package image keeps OCI images on this machine: which are here, what their
// configuration says and in which directories their layers lie unpacked.
//
// A [Store] is a directory that any number of processes share. It holds
//
//	blobs/sha256/<hex>              indexes, manifests and configurations, byte for byte
//	blueprints/<hex>                what a configuration says, in lines that a start reads quickly
//	layers/<hex>/                   one unpacked layer, named by its diffID, ready as an overlay lower directory
//	layers/<hex>.sums               what was unpacked there, for [Store] users that check it
//	layers/<hex>.frame              the rest of its archive, for those that save it
//	layers/<hex>.implied            directories that its archive left out, if any
//	layers/<configuration>.top      directories that an image's layers hide with such ones, if any
//	signatures/<hex>                the signatures that came with an image, verified or not
//	signatures/<hex>.<signer>       a verdict: one of them is that signer's valid signature of this digest
//	refs/<registry>/<repository>/:<tag>  or  @sha256:<hex>    which manifest a reference stands for
//	leases/<holder>                 names the image a container uses, which is kept while that is there: a hard link to a file in refs/, or a symbolic one that says the same
//	partial/<hex>                   partial blobs, from pulls that were cut off
//	tmp/  lock  locks/              work in progress; advisory locks
//
// Everything is written to a temporary file, synced and renamed: a process killed at any
// moment leaves only garbage in tmp/, which the next [Store.Collect] finds. Whiteouts are
// overlay's own: character devices 0:0 and the xattr trusted.overlay.opaque
// (user.overlay.opaque when the store belongs to an ordinary user).
//
// [Store.Collect] removes by age and size; a name whose image a container holds stays.
// [Store.Evict] removes chosen images while others are being pulled.
//
// [ParseReference] gives names docker's normal form, busybox being
// docker.io/library/busybox:latest. /etc/nsrun/registries.conf, read by
// [ParseRegistries], says which host is then asked:
//
//	# Ask the machine room's registry for what belongs to docker.io.
//	[Registry docker.io]
//	Location=registry.example:5000
//
//	[Registry registry.example:5000]
//	CAFile=/etc/nsrun/registry-ca.crt
//
// A section "[Registry HOST]" has these keys; lines that begin with # or ; are comments,
// and anything else is an error that names its line:
//
//	Mirror=HOST[/PREFIX]     asked before HOST itself; may appear several times, asked in that order
//	Location=HOST[/PREFIX]   asked instead of HOST
//	CAFile=PATH              PEM file with the authorities trusted for HOST, instead of the system's
//	Insecure=no              the default
//	Insecure=unverified      HOST's certificate is not checked
//	Insecure=plaintext       HOST is contacted without TLS
//
// /etc/nsrun/policy.conf, read by [ParsePolicy], says which images may
// come in, and how many are kept:
//
//	[Policy]
//	Allow=docker.io/library/*
//	Allow=registry.example:5000
//	Block=docker.io/library/telnet*
//	RequireDigest=yes
//
//	[Store]
//	MaxSize=20G
//	MaxAge=30d
//
// The keys of [Policy], all of them optional:
//
//	Allow=PATTERN       only images whose names match one of these; without any, all
//	Block=PATTERN       but none that matches this, whatever Allow= says
//	RequireDigest=yes   pull and run only what is named with its digest
//	Archives=yes|no     whether files and layouts may bring images; yes unless there is an Allow=
//
// A pattern is HOST or HOST/NAME, without tag or digest. Pattern and name are normalized
// alike: capitals don't count, and docker.io/busybox is index.docker.io/library/busybox. A pattern
// that no name can match is refused. * stands for anything but a slash, ** for anything. What counts
// is the name, not the mirror it is fetched from. The policy applies to pull, run, tag
// and the names that an archive gives its images. A run is checked even when the image
// is here already. A tag is checked for both its names, so that a forbidden image can't
// be renamed to an allowed one. RequireDigest= doesn't keep archives out, but to run
// from them the digest has to be named.
//
// A section "[Trust PATTERN]" requires a signature of the images that match:
//
//	PublicKey=PATH      a key in PEM; may appear several times
//	Identity=NAME       or a keyless signature with this certificate identity,
//	IdentityPattern=P   or one that matches P, with * and **,
//	Issuer=URL          this OIDC issuer,
//	TrustedRoot=PATH    and this Sigstore trusted root
//
// The cluster's rules of the same kind are in [ClusterTrustFile]. Every matching pattern of each
// of the two must be met, by one of its signers. This package only looks for verdicts, see
// [Policy.Unmet]; package verifier makes them.
//
// The limits in [Store] are enforced after each pull and load. What a container holds, what was
// pulled or used within ten minutes and what was just pulled stays whatever they say:
//
//	MaxSize=SIZE        of unpacked layers; the images that were not used for longest go
//	MaxAge=AGE          since an image was pulled or a container of it ended: 30d, 24h
//
// This package is linked into nsrun and so keeps to the standard library
// without net/http. Fetching is package pull's job, reading layers is package unpack's.
package image

// Package popularimages tries the images that people run most: stand-ins for them, made
// of Debian's packages in the shape of the official ones, with their users,
// volumes, entry points, signals and linked logs.
//
// A [Recipe] says how an image is made and [Cache] makes it, once: what was built
// stays in /var/cache/clusterd-images, or where CLUSTERD_IMAGES says, until the
// recipe changes. The tests run each on a lab machine: by hand, as a unit with
// docker run, and as a [Container] section. README.md says what the results were.
//
// make test-all runs them.
package popularimages

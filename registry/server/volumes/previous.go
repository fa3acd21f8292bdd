package volumes

// transferFormat is the Format of each api.VolumeRead. Without it, a sender of 0.5 uses other checksums.
const transferFormat = 1

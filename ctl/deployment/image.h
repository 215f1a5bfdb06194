/* What differs in Torc's container image, whose Dockerfile names the volume in TORC_VOLUME. */
#ifndef TORC_CTL_DEPLOYMENT_IMAGE_H
#define TORC_CTL_DEPLOYMENT_IMAGE_H

const char *image_volume(void); /* NULL outside the image */
/* In the image, advice must not name `down`: the container has usually ended with the error, and would
 * restart. */
bool image_is_in_use(void);
/* Returns `folder`, or the image's volume if `folder` would be deleted with the container. */
const char *image_lasting_folder(const char *folder);

#endif

#include <math.h>

// The Swift runtime libraries call hypotf. Defining it here avoids the only symbol that would require glibc 2.35, so
// the binary runs on glibc 2.34 (RHEL 9). The square of a float cannot overflow a double.
float hypotf(float x, float y) {
    return isinf(x) || isinf(y) ? INFINITY : (float)sqrt((double)x * x + (double)y * y);
}

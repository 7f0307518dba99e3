"""Replaces urls.py in Django's project template."""

import hashlib

from django.contrib import admin
from django.http import HttpResponse, JsonResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt


@csrf_exempt
def upload(request):
    return JsonResponse({"bytes": len(request.body), "sha256": hashlib.sha256(request.body).hexdigest()})


def download(_request, size):
    return HttpResponse(bytes(size), content_type="application/octet-stream")


def visitor(request):
    return JsonResponse({"url": request.build_absolute_uri(), "client": request.headers["X-Real-IP"]})


urlpatterns = [
    path("admin/", admin.site.urls),
    path("upload", upload),
    path("download/<int:size>", download),
    path("visitor", visitor),
]

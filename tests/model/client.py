"""Sends the model's operations as requests of the S3 and Swift APIs, and reduces the responses to the model's facts.

Each method has the name and the arguments of an operation in spec/store.py, except that the runner has replaced
references by the store's own ids. A method raises Failed if a request gets an error.
"""

import json
import time
from base64 import b64encode
from calendar import timegm
from collections.abc import Iterator, Mapping
from hashlib import md5
from types import MappingProxyType
from urllib.parse import quote, unquote
from xml.etree.ElementTree import Element, fromstring
from xml.sax.saxutils import escape

from tests.model.driver import ACCOUNT, DAY_S, Driver, Hold, Response
from tests.model.spec.store import Place
from tests.model.spec.values import S3, STANDARD, SWIFT, body_of
from tests.s3.signing import Signer, sha256

_NONE: Mapping = MappingProxyType({})
_PAGES_MAX = 300
_ISO = "%Y-%m-%dT%H:%M:%S"
_CONDITIONS = {"absent": "if-none-match", "same": "if-match", "other": "if-match"}


class Failed(Exception):
    def __init__(self, response: Response) -> None:
        text = response.body.decode(errors="replace")
        self.facts = {
            "status": response.status,
            "code": text.partition("<Code>")[2].partition("<")[0],
            "text": text[:400],
        }


class Client:
    """hold: Holds up the next request that writes."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._first_day = int(driver.now_s() // DAY_S)
        self._tokens: dict[tuple[int, int], str] = {}
        self._targets: set[int] = set()
        self.days_passed = 0
        self.hold: Hold | None = None

    # Requests

    def send(
        self, at: Place, method: str, query: Mapping = _NONE, headers: Mapping = _NONE, body: bytes = b""
    ) -> Response:
        path = quote("/".join(filter(None, ("", at.bucket, at.key))))
        named = "&".join(f"{name}={quote(str(value), safe='')}" for name, value in query.items() if value is not None)
        target = (f"/{path}" if at.api == S3 else f"/v1/{ACCOUNT}/{path}".removesuffix("/")) + f"?{named}" * bool(named)
        headers = {"host": self._driver.host(at.site), **{k: str(v) for k, v in headers.items() if v is not None}}
        if at.api == S3:
            headers |= {"content-md5": b64encode(md5(body).digest()).decode()} if body else {}
            headers |= Signer(*self._driver.keys).header(method, target, headers, sha256(body), self._driver.now_s())
        else:
            headers["x-auth-token"] = self._token(at.site)
        hold, self.hold = (None, self.hold) if method in ("GET", "HEAD") else (self.hold, None)
        response = self._driver.request(at.site, method, target, headers, body, hold)
        if response.status == 200 and method in ("PUT", "POST") and b"<Error>" in response.body[:200]:
            late = 503 if b"ServiceUnavailable" in response.body else 0  # The response had begun before the failure.
            raise Failed(response._replace(status=late))
        if not 200 <= response.status < 300:
            raise Failed(response)
        return response

    def _token(self, site: int) -> str:
        hour = site, int(self._driver.now_s() // 3600)
        if hour not in self._tokens:
            login = dict(zip(("x-auth-user", "x-auth-key"), self._driver.keys, strict=True))
            response = self._driver.request(site, "GET", "/auth/v1.0", {"host": self._driver.host(site), **login}, b"")
            if response.status != 200:
                raise Failed(response)
            self._tokens[hour] = response.headers["x-auth-token"]
        return self._tokens[hour]

    def _xml(self, at: Place, method: str, query: dict, headers: Mapping = _NONE, body: str = "") -> Element:
        root = fromstring(self.send(at._replace(api=S3), method, query, headers, body.encode()).body or "<none/>")
        for each in root.iter():
            each.tag = each.tag.rpartition("}")[2]
        return root

    def _pages(self, at: Place, query: dict, markers: dict[str, str], headers: Mapping = _NONE) -> Iterator[Element]:
        """markers: The parameters that continue a listing, and the elements that have their values."""
        for _ in range(_PAGES_MAX):
            yield (page := self._xml(at._replace(key=at.key if "uploadId" in query else ""), "GET", query, headers))
            if page.findtext("IsTruncated") != "true":
                return
            last = page.findtext("Contents[last()]/Key")
            query = query | {name: page.findtext(element) or last for name, element in markers.items()}
        raise AssertionError("the listing does not end")

    def _rows(self, at: Place, query: dict) -> Iterator[dict]:
        for _ in range(_PAGES_MAX):
            response = self.send(at._replace(api=SWIFT, key=""), "GET", {"format": "json", **query})
            yield from (rows := json.loads(response.body or "[]"))
            if "x-objstore-next-marker" in response.headers:
                query = query | {"marker": unquote(response.headers["x-objstore-next-marker"])}
            elif len(rows) < query.get("limit", 1000):
                return
            else:
                query = query | {"marker": rows[-1].get("name") or rows[-1]["subdir"]}
                query |= {"version_marker": rows[-1].get("version_id")} if "versions" in query else {}
        raise AssertionError("the listing does not end")

    def _date(self, days: int) -> str:
        return time.strftime(_ISO, time.gmtime((self._first_day + self.days_passed + days) * DAY_S + 3600)) + "Z"

    # Buckets

    def create_bucket(self, at, lock=False):
        self.send(at, "PUT", headers={"x-amz-bucket-object-lock-enabled": "true" if lock else None})

    def delete_bucket(self, at):
        self.send(at, "DELETE")

    def list_buckets(self, at):
        at = at._replace(bucket="")
        if at.api == SWIFT:
            return {"names": [row["name"] for row in self._rows(at, {})]}
        return {"names": [each.text for each in self._xml(at, "GET", {}).iterfind("Buckets/Bucket/Name")]}

    def settings(self, at):
        versioning = self._xml(at, "GET", {"versioning": ""}).findtext("Status", "")
        headers = self.send(at._replace(api=SWIFT), "HEAD").headers
        trash, quota = (headers.get(name) for name in ("x-versions-trash-days", "x-container-meta-quota-bytes"))
        return {"versioning": versioning, "trash": int(trash or 0) or None, "quota_bytes": quota and int(quota)}

    def set_versioning(self, at, enabled):
        if at.api == SWIFT:
            self.send(at, "POST", headers={"x-versions-enabled": str(enabled).lower()})
        else:
            status = {"Status": "Enabled" if enabled else "Suspended"}
            self._xml(at, "PUT", {"versioning": ""}, body=_element("VersioningConfiguration", status))

    def set_trash(self, at, days):
        self.send(at, "POST", headers={"x-versions-trash-days": days})

    def set_lock(self, at, default=None):
        rule = default and {"DefaultRetention": {"Mode": default[0], "Days": default[1]}}
        content = {"ObjectLockEnabled": "Enabled", "Rule": rule}
        self._xml(at, "PUT", {"object-lock": ""}, body=_element("ObjectLockConfiguration", content))

    def set_quota(self, at, size=None, count=None):
        limits = {"x-container-meta-quota-bytes": size, "x-container-meta-quota-count": count}
        self.send(at, "POST", headers={name: "" if value is None else value for name, value in limits.items()})

    def set_lifecycle(self, at, rules):
        content = {"Rule": [_lifecycle_rule(number, each) for number, each in enumerate(rules)]}
        body = _element("LifecycleConfiguration", content) if rules else ""
        self._xml(at, "PUT" if rules else "DELETE", {"lifecycle": ""}, body=body)

    # Writing objects

    def put(self, at, data, size=20, tag=None, storage_class=None, retain=None, hold=False, condition=None):
        headers = _attributes(at, data, tag, storage_class) | _condition(condition)
        if retain:
            headers["x-amz-object-lock-mode"] = retain[0]
            headers["x-amz-object-lock-retain-until-date"] = self._date(retain[1])
        headers["x-amz-object-lock-legal-hold"] = "ON" if hold else None
        return _written(self.send(at, "PUT", {}, headers, body_of(data, size)).headers)

    def copy(self, at, source, version=None, storage_class=STANDARD):
        path = quote("/".join(source))
        if at.api == SWIFT:
            return _written(self.send(at, "PUT", {"version-id": version}, {"x-copy-from": path}).headers)
        headers = {"x-amz-copy-source": path + (f"?versionId={version}" if version else "")}
        response = self.send(at, "PUT", {}, headers | {"x-amz-storage-class": storage_class})
        return _written(response.headers) | {"etag": fromstring(response.body).findtext("{*}ETag").strip('"')}

    def post(self, at, data):
        self.send(at, "POST", headers={"x-object-meta-data": data})

    def tag(self, at, tag, version=None):
        body = _element("Tagging", {"TagSet": {"Tag": {"Key": "t", "Value": tag}}}) if tag else ""
        self._xml(at, "PUT" if tag else "DELETE", {"tagging": "", "versionId": version}, body=body)

    def hold_version(self, at, on, version=None):
        body = _element("LegalHold", {"Status": "ON" if on else "OFF"})
        self._xml(at, "PUT", {"legal-hold": "", "versionId": version}, body=body)

    def retain(self, at, retain, version=None, bypass=False):
        body = _element("Retention", {"Mode": retain[0], "RetainUntilDate": self._date(retain[1])} if retain else {})
        self._xml(at, "PUT", {"retention": "", "versionId": version}, _bypass(bypass), body)

    # Deleting

    def delete(self, at, condition=None):
        return _deleted(self.send(at, "DELETE", headers=_condition(condition)).headers)

    def delete_version(self, at, version, bypass=False):
        return _deleted(self.send(at, "DELETE", _version(at, version), _bypass(bypass)).headers)

    def delete_many(self, at, keys):
        result = self._xml(at, "POST", {"delete": ""}, body=_element("Delete", {"Object": [{"Key": k} for k in keys]}))
        return {"deleted": sorted(each.text for each in result.iterfind("Deleted/Key"))}

    # Multipart uploads

    def begin_upload(self, at, data, tag=None, storage_class=None):
        result = self._xml(at, "POST", {"uploads": ""}, _attributes(at, data, tag, storage_class))
        return {"upload": result.findtext("UploadId")}

    def put_part(self, at, upload, number, data, size):
        return _written(
            self.send(at, "PUT", {"uploadId": upload, "partNumber": number}, {}, body_of(data, size)).headers
        )

    def complete(self, at, upload, parts, condition=None):
        content = {"Part": [{"PartNumber": number, "ETag": md5(body).hexdigest()} for number, body in parts]}
        body = _element("CompleteMultipartUpload", content).encode()
        response = self.send(at, "POST", {"uploadId": upload}, _condition(condition), body)
        return _written(response.headers) | {"etag": fromstring(response.body.strip()).findtext("{*}ETag").strip('"')}

    def abort(self, at, upload):
        self.send(at, "DELETE", {"uploadId": upload})

    def list_uploads(self, at, page=1000):
        markers = {"key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker"}
        pages = self._pages(at, {"uploads": "", "max-uploads": page}, markers)
        found = [[each.findtext("Key"), each.findtext("UploadId")] for one in pages for each in one.iterfind("Upload")]
        return {"uploads": found}

    def list_parts(self, at, upload, page=1000):
        pages = self._pages(at, {"uploadId": upload, "max-parts": page}, {"part-number-marker": "NextPartNumberMarker"})
        parts = [each for one in pages for each in one.iterfind("Part")]
        return {
            "parts": [[int(each.findtext("PartNumber")), *map(_entry(each).get, ("size", "etag"))] for each in parts]
        }

    # Reading

    def get(self, at, version=None, snapshot=None, mark=None, span=None, head=False):
        query, headers = _version(at, version), {"range": span and f"bytes={span[0]}-{span[1]}"}
        query, headers = (
            (query, headers | {"x-amz-objstore-at": mark}) if at.api == S3 else (query | {"at": mark}, headers)
        )
        response = self.send(_alias(at, snapshot), "HEAD" if head else "GET", query, headers)
        found = response.headers.get
        until = found("x-amz-object-lock-retain-until-date")
        day = until and timegm(time.strptime(until[:19], _ISO)) // DAY_S - self._first_day
        return _written(response.headers) | {
            "body": response.body,
            "size": int(found("content-length")),
            "meta": found("x-amz-meta-data" if at.api == S3 else "x-object-meta-data"),
            "storage_class": found("x-amz-storage-class", STANDARD),
            "tag_count": int(found("x-amz-tagging-count", 0)),
            "hold": found("x-amz-object-lock-legal-hold") == "ON",
            "retention": until and [found("x-amz-object-lock-mode"), day],
        }

    def get_tag(self, at, version=None):
        return {"tag": self._xml(at, "GET", {"tagging": "", "versionId": version}).findtext("TagSet/Tag/Value")}

    def list_objects(self, at, prefix="", delimiter="", after="", page=1000, style=0, snapshot=None, mark=None):
        query = {"prefix": prefix or None, "delimiter": delimiter or None}
        if at.api == SWIFT:
            query |= {"marker": after or None, "limit": page, "reverse": "true" if style else None, "at": mark}
            return {"entries": [_row(each) for each in self._rows(at, query)]}
        query |= {
            "max-keys": page,
            **({"marker": after or None} if style else {"list-type": 2, "start-after": after or None}),
        }
        markers = {"marker": "NextMarker"} if style else {"continuation-token": "NextContinuationToken"}
        pages = self._pages(_alias(at, snapshot), query, markers, {"x-amz-objstore-at": mark})
        return {"entries": [each for one in pages for each in _entries(one)]}

    def list_versions(self, at, prefix="", delimiter="", page=1000):
        query = {"versions": "", "prefix": prefix or None, "delimiter": delimiter or None}
        if at.api == SWIFT:
            return {"entries": [_row(each) for each in self._rows(at, query | {"limit": page})]}
        markers = {"key-marker": "NextKeyMarker", "version-id-marker": "NextVersionIdMarker"}
        return {
            "entries": [each for one in self._pages(at, query | {"max-keys": page}, markers) for each in _entries(one)]
        }

    # Undo

    def create_snapshot(self, at, name):
        self.send(at, "PUT", {"snapshots": "", "name": name})

    def delete_snapshot(self, at, snapshot):
        self.send(at, "DELETE", {"snapshots": "", "name": snapshot})

    def restore(self, at, version, adds=False):
        self.send(at, "PUT", {"version-id": version, "restore": "" if adds else None})

    def rewind(self, at, snapshot=None, mark=None):
        return self._undo(at, list(self._rows(at, {"at": mark or "now", "changes": "", "snapshot": snapshot})))

    def undelete(self, at):
        rows = self._rows(at, {"at": "now", "changes": "trash", "prefix": at.key})
        return self._undo(at, [row for row in rows if row["name"] == at.key])

    def _undo(self, at, rows):
        for row in rows:
            query = {} if row["action"] == "delete" else {"version-id": row["version_id"], "restore": ""}
            self.send(at._replace(key=row["name"]), "PUT" if query else "DELETE", query | {"if-latest": row["latest"]})
        return {"changes": [[row["name"], row["action"]] for row in rows]}

    # Replication

    def replicate(self, at, prefix="", existing=True, markers=True, deletions=True):
        if at.site not in self._targets:
            self._targets.add(at.site)
            key, secret = self._driver.keys
            target = {"name": "peer", "endpoint": f"http://{self._driver.host(1 - at.site)}", "access_key": key}
            body = json.dumps(target | {"secret": secret}).encode()
            self.send(Place(at.site, SWIFT, "", ""), "POST", {"replication-targets": "add"}, {}, body)
        switches = {
            "ExistingObjectReplication": existing,
            "DeleteMarkerReplication": markers,
            "DeleteReplication": deletions,
        }
        rule = {"ID": "all", "Status": "Enabled", "Priority": 1, "Filter": {"Prefix": prefix}}
        rule |= {name: {"Status": "Enabled" if is_on else "Disabled"} for name, is_on in switches.items()}
        rule["SourceSelectionCriteria"] = {"ReplicaModifications": {"Status": "Enabled"}}
        rule["Destination"] = {"Bucket": f"arn:minio:replication::peer:{at.bucket}"}
        self._xml(at, "PUT", {"replication": ""}, body=_element("ReplicationConfiguration", {"Role": "", "Rule": rule}))

    def stop_replication(self, at):
        self.send(at, "DELETE", {"replication": ""})

    def replication_status(self, at) -> dict:
        return json.loads(self.send(at, "GET", {"replication-status": ""}).body)["destinations"][0]


def _element(name: str, content: object) -> str:
    """Returns XML. A list repeats the element, and None leaves it out."""
    if content is None or isinstance(content, list):
        return "".join(_element(name, each) for each in content or ())
    text = "".join(_element(*each) for each in content.items()) if isinstance(content, dict) else escape(str(content))
    return f"<{name}>{text}</{name}>"


def _lifecycle_rule(number: int, rule: dict) -> dict:
    def present(content: dict, **fixed: str) -> dict | None:
        return content | fixed if any(each is not None for each in content.values()) else None

    tag = rule.get("tag") and {"Key": "t", "Value": rule["tag"]}
    terms = {"Prefix": rule.get("prefix"), "Tag": tag, "ObjectSizeGreaterThan": rule.get("larger_than")}
    markers = "true" if rule.get("markers") else None
    return {
        "ID": f"r{number}",
        "Status": "Enabled",
        "Filter": {"And": terms} if sum(each is not None for each in terms.values()) > 1 else terms,
        "Expiration": present({"Days": rule.get("expire"), "ExpiredObjectDeleteMarker": markers}),
        "NoncurrentVersionExpiration": present(
            {"NoncurrentDays": rule.get("noncurrent"), "NewerNoncurrentVersions": rule.get("keep")}
        ),
        "AbortIncompleteMultipartUpload": present({"DaysAfterInitiation": rule.get("abort")}),
        "Transition": present({"Days": rule.get("transition")}, StorageClass="COLD"),
        "NoncurrentVersionTransition": present(
            {"NoncurrentDays": rule.get("noncurrent_transition")}, StorageClass="COLD"
        ),
    }


def _attributes(at: Place, data: int, tag: str | None, storage_class: str | None) -> dict:
    if at.api == SWIFT:
        return {"x-object-meta-data": data}
    return {"x-amz-meta-data": data, "x-amz-tagging": tag and f"t={tag}", "x-amz-storage-class": storage_class}


def _condition(condition: tuple[str, str] | None) -> dict:
    return {_CONDITIONS[condition[0]]: condition[1]} if condition else {}


def _bypass(bypass: bool) -> dict:
    return {"x-amz-bypass-governance-retention": "true" if bypass else None}


def _version(at: Place, version: str | None) -> dict:
    return {"versionId" if at.api == S3 else "version-id": version}


def _alias(at: Place, snapshot: str | None) -> Place:
    return at._replace(bucket=f"{at.bucket}--{snapshot}-s3alias") if snapshot else at


def _written(headers: dict) -> dict:
    version = headers.get("x-amz-version-id") or headers.get("x-object-version-id")
    return {"id": version, "etag": headers.get("etag", "").strip('"')}


def _deleted(headers: dict) -> dict:
    return {"id": headers.get("x-amz-version-id"), "is_marker": headers.get("x-amz-delete-marker") == "true"}


def _entries(page: Element) -> list[dict]:
    """S3 lists the folders of a page after its keys, and so they are put into order. The keys are not."""
    entries = [_entry(each) for each in page if each.tag in ("Contents", "Version", "DeleteMarker")]
    for folder in (each.text for each in page.iterfind("CommonPrefixes/Prefix")):
        place = sum(each["key"].encode() <= folder.encode() for each in entries)
        entries.insert(place, {"key": folder, "is_folder": True})
    return entries


def _entry(element: Element) -> dict:
    text = element.findtext
    return {
        "key": text("Key"),
        "id": text("VersionId"),
        "is_latest": text("IsLatest") == "true",
        "is_marker": element.tag == "DeleteMarker",
        "size": int(text("Size", 0)),
        "etag": text("ETag", "").strip('"'),
        "storage_class": text("StorageClass"),
    }


def _row(row: dict) -> dict:
    if "subdir" in row:
        return {"key": row["subdir"], "is_folder": True}
    return {
        "key": row["name"],
        "id": row.get("version_id"),
        "is_latest": row.get("is_latest"),
        "is_marker": row["content_type"].startswith("application/x-deleted"),
        "size": row["bytes"],
        "etag": row["hash"],
    }

// The AWS SDK for JavaScript v3 with its default settings. Keys and endpoint come from the environment.
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { Readable } from "node:stream";

import * as s3 from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const Bucket = "by-javascript";
const PREFIX = "a b+c/größe 日本/";
const MIB = 1 << 20;
const client = new s3.S3Client({ forcePathStyle: true, region: "us-east-1" });

async function read(Key) {
  const found = await client.send(new s3.GetObjectCommand({ Bucket, Key }));
  return { ...found, bytes: Buffer.from(await found.Body.transformToByteArray()) };
}

async function putByUrl(command, body) {
  return fetch(await getSignedUrl(client, command), { method: "PUT", body });
}

async function presignedPutWithMetadataAclAndTags() {
  const Key = `${PREFIX}presigned`;
  const Metadata = { "a-b": "one two+three", a_b: "underscore" };
  const command = new s3.PutObjectCommand({ Bucket, Key, Metadata, ACL: "public-read", Tagging: "team=a%20b" });
  const response = await putByUrl(command, "hello");
  assert.equal(response.status, 200, await response.text());
  assert.deepEqual((await read(Key)).Metadata, Metadata);
  const tags = await client.send(new s3.GetObjectTaggingCommand({ Bucket, Key }));
  assert.deepEqual(tags.TagSet, [{ Key: "team", Value: "a b" }]);
  const url = await getSignedUrl(client, new s3.GetObjectCommand({ Bucket, Key }));
  for (const signedOrAnonymous of [url, url.split("?")[0]]) {
    assert.equal(await (await fetch(signedOrAnonymous)).text(), "hello");
  }
}

async function presignedPutWithChecksum() {
  const ChecksumSHA256 = createHash("sha256").update("right").digest("base64");
  const command = () => new s3.PutObjectCommand({ Bucket, Key: `${PREFIX}checked`, ChecksumSHA256 });
  assert.match(await (await putByUrl(command(), "wrong")).text(), /BadDigest/);
  assert.equal((await putByUrl(command(), "right")).status, 200);
}

async function presignedCopy() {
  const Key = `${PREFIX}copy`;
  const CopySource = encodeURIComponent(`${Bucket}/${PREFIX}presigned`);
  assert.equal((await putByUrl(new s3.CopyObjectCommand({ Bucket, Key, CopySource }))).status, 200);
  assert.equal((await read(Key)).bytes.toString(), "hello");
}

async function presignedPart() {
  const where = { Bucket, Key: `${PREFIX}part` };
  const { UploadId } = await client.send(new s3.CreateMultipartUploadCommand(where));
  const response = await putByUrl(new s3.UploadPartCommand({ ...where, UploadId, PartNumber: 1 }), "part");
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag: response.headers.get("etag") }] };
  await client.send(new s3.CompleteMultipartUploadCommand({ ...where, UploadId, MultipartUpload }));
  assert.equal((await read(where.Key)).bytes.toString(), "part");
}

async function streamWithTrailingChecksum() {
  const Key = `${PREFIX}stream`;
  const bytes = randomBytes(100_000);
  await client.send(new s3.PutObjectCommand({ Bucket, Key, Body: Readable.from([bytes]), ContentLength: bytes.length }));
  const found = await read(Key);
  assert.ok(found.bytes.equals(bytes) && found.ChecksumCRC32);
}

async function libStorage() {
  const bytes = randomBytes(11 * MIB);
  for (const options of [{}, { ChecksumAlgorithm: "SHA256" }]) {
    const params = { Bucket, Key: `${PREFIX}large`, Body: Readable.from([bytes]), Metadata: { a: "1" }, ...options };
    const { ETag } = await new Upload({ client, params, tags: [{ Key: "size", Value: "large" }] }).done();
    assert.match(ETag, /-3"$/);
    const found = await read(params.Key);
    assert.ok(found.bytes.equals(bytes));
    assert.deepEqual([found.Metadata, found.TagCount], [{ a: "1" }, 1]);
  }
}

async function listAndDelete() {
  const keys = [];
  for await (const page of s3.paginateListObjectsV2({ client, pageSize: 2 }, { Bucket, Prefix: PREFIX })) {
    keys.push(...page.Contents.map((each) => each.Key));
  }
  const names = ["checked", "copy", "large", "part", "presigned", "stream"];
  assert.deepEqual(keys, names.map((name) => PREFIX + name));
  await client.send(new s3.DeleteObjectsCommand({ Bucket, Delete: { Objects: keys.map((Key) => ({ Key })) } }));
}

await client.send(new s3.CreateBucketCommand({ Bucket }));
await presignedPutWithMetadataAclAndTags();
await presignedPutWithChecksum();
await presignedCopy();
await presignedPart();
await streamWithTrailingChecksum();
await libStorage();
await listAndDelete();
await client.send(new s3.DeleteBucketCommand({ Bucket }));

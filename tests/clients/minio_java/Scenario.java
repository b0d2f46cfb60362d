// Uses MinIO's client for Java as an application does, and prints what it reads. Arguments: URL, access key, secret.

import io.minio.*;
import io.minio.errors.ErrorResponseException;
import io.minio.messages.DeleteObject;
import java.io.ByteArrayInputStream;
import java.util.List;

public class Scenario {
    static final String BUCKET = "from-java";
    static final int PART_BYTES = 5 << 20;

    public static void main(String[] arguments) throws Exception {
        var client = MinioClient.builder().endpoint(arguments[0]).credentials(arguments[1], arguments[2]).build();
        client.makeBucket(MakeBucketArgs.builder().bucket(BUCKET).build());
        System.out.println("listed " + client.listBuckets().stream().anyMatch(each -> each.name().equals(BUCKET)));

        var body = new ByteArrayInputStream(new byte[PART_BYTES + 1]);
        var upload = PutObjectArgs.builder().bucket(BUCKET).object("parts").stream(body, -1, PART_BYTES);
        System.out.println("uploaded " + client.putObject(upload.build()).etag());

        var source = CopySource.builder().bucket(BUCKET).object("parts").build();
        var copy = CopyObjectArgs.builder().bucket(BUCKET).object("copy").source(source);
        System.out.println("copied " + (client.copyObject(copy.build()).etag() != null));

        var piece = ComposeSource.builder().bucket(BUCKET).object("parts").build();
        var composition = ComposeObjectArgs.builder().bucket(BUCKET).object("composed").sources(List.of(piece, piece));
        System.out.println("composed " + (client.composeObject(composition.build()).etag() != null));

        for (boolean versions : List.of(false, true)) {
            for (var each : client.listObjects(ListObjectsArgs.builder().bucket(BUCKET).includeVersions(versions).build())) {
                System.out.println(each.get().objectName() + " " + each.get().size());
            }
        }
        try {
            client.getObject(GetObjectArgs.builder().bucket(BUCKET).object("missing").build());
        } catch (ErrorResponseException error) {
            System.out.println(error.getMessage());
        }
        try {
            client.makeBucket(MakeBucketArgs.builder().bucket(BUCKET).objectLock(true).build());
        } catch (ErrorResponseException error) {
            System.out.println(error.errorResponse().code());
        }
        var keys = List.of(new DeleteObject("parts"), new DeleteObject("copy"), new DeleteObject("composed"));
        for (var each : client.removeObjects(RemoveObjectsArgs.builder().bucket(BUCKET).objects(keys).build())) {
            System.out.println(each.get());
        }
        client.removeBucket(RemoveBucketArgs.builder().bucket(BUCKET).build());
        System.exit(0); // The client's idle threads would keep the process for a minute.
    }
}
